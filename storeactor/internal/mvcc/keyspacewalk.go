package mvcc

import (
	"bytes"

	"troupe/proto"
	"troupe/storeactor/internal/schema"
)

// KeyspaceWalk is a walk over the keys of a range and their versions, which may end and go on at any version.
type KeyspaceWalk struct {
	keys schema.KeyRange // what is left
	// after is the last version counted of the key that is first in keys.
	after proto.Version
	sums  keyspaceSums
	bytes []byte // for the keys of versions
}

// NewKeyspaceWalk begins a walk, with the query's numbers brought within their limits.
func NewKeyspaceWalk(q KeyspaceQuery) *KeyspaceWalk {
	keys := schema.PrefixRange(q.Within)
	keys.From = bytes.Clone(keys.From) // overwritten as the walk goes on
	top := min(max(q.Top, 1), KeyspaceTopMax)
	return &KeyspaceWalk{keys: keys, sums: keyspaceSums{flat: q.Flat, within: len(q.Within), top: top,
		depth: min(max(q.Depth, 1), max(KeyspaceDepthMax, q.DepthBelow())), keys: keyRanking{top: min(top, keyspaceKeysMax)}}}
}

// Piece counts about so many versions and keys; done says that none are left. After an error the walk can go on with
// another view.
func (w *KeyspaceWalk) Piece(v *View, most int) (done bool, err error) {
	done = true
	v.visit(w.keys, func(e *keyEntry) bool {
		if len(e.key) == 0 { // the marker of a restore with --bump-revision, which no client can read
			return true
		}
		if string(e.key) != string(w.keys.From) {
			w.keys.From, w.after = append(w.keys.From[:0], e.key...), proto.Version{}
		}
		if done = most > 0; !done {
			return false
		}
		most--
		if w.sums.skips(e.key) {
			w.sums.report.SkippedKeys++
			return true
		}
		ofPrefix, ofKey := w.sums.of(e.key), w.sums.keys.of(e.key)
		e.eachAfter(w.after, func(version proto.Version, kind versionKind) bool {
			if most <= 0 {
				done = false
				return false
			}
			most--
			var use PrefixUse
			if use, err = w.useOf(v, e, version, kind); err != nil {
				return false
			}
			ofPrefix.add(&use)
			ofKey.add(&use)
			w.after = version
			return true
		})
		return done && err == nil
	})
	return done && err == nil, err
}

// useOf returns what one version takes.
func (w *KeyspaceWalk) useOf(v *View, e *keyEntry, version proto.Version, kind versionKind) (PrefixUse, error) {
	size := schema.RevisionKeyBytes
	if kind == versionTombstone {
		kv := keyValue{key: e.key}
		size = schema.TombstoneKeyBytes + kv.size()
	} else if record := v.recent.find(version); record != nil {
		size += len(record)
	} else {
		w.bytes = schema.AppendVersionKey(w.bytes[:0], version)
		stored, _, err := v.file.ValueSize(proto.BucketKey, w.bytes)
		if err != nil {
			return PrefixUse{}, err
		}
		size += stored
	}
	use := PrefixUse{Revisions: 1, Bytes: int64(size)}
	if kind == versionHead {
		use.Keys, use.LiveBytes = 1, use.Bytes
	}
	return use, nil
}

// Finish gives the report of a walk that is done.
func (w *KeyspaceWalk) Finish() Keyspace { return w.sums.finish() }
