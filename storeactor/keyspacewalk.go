package storeactor

import (
	"troupe/proto"
	"troupe/storeactor/internal/schema"
)

// keyspaceWalk is a walk over the keys of a range and their versions, which may end and go on at any version.
type keyspaceWalk struct {
	keys KeyRange // what is left
	// after is the last version counted of the key that is first in keys.
	after proto.Version
	sums  keyspaceSums
	bytes []byte // for the keys of versions
}

// newKeyspaceWalk begins a walk, with the query's numbers brought within their limits.
func newKeyspaceWalk(q KeyspaceQuery) *keyspaceWalk {
	return &keyspaceWalk{keys: schema.PrefixRange(q.Within), sums: keyspaceSums{flat: q.Flat, within: len(q.Within),
		depth: min(max(q.Depth, 1), KeyspaceDepthMax), top: min(max(q.Top, 1), KeyspaceTopMax)}}
}

// piece counts about so many versions and keys; done says that none are left. After an error the walk can go on with
// another view.
func (w *keyspaceWalk) piece(v *View, most int) (done bool, err error) {
	done = true
	v.visit(w.keys, func(e *keyEntry) bool {
		if len(e.key) == 0 { // the marker of a restore with --bump-revision, which no client can read
			return true
		}
		if string(e.key) != string(w.keys.From) {
			w.keys.From, w.after = e.key, proto.Version{}
		}
		if done = most > 0; !done {
			return false
		}
		most--
		if w.sums.skips(e.key) {
			return true
		}
		use := w.sums.of(e.key)
		e.eachAfter(w.after, func(version proto.Version, kind versionKind) bool {
			if most <= 0 {
				done = false
				return false
			}
			most--
			if err = w.count(v, use, e, version, kind); err != nil {
				return false
			}
			w.after = version
			return true
		})
		return done && err == nil
	})
	return done && err == nil, err
}

// count adds one version to the sums.
func (w *keyspaceWalk) count(v *View, use *PrefixUse, e *keyEntry, version proto.Version, kind versionKind) error {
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
			return err
		}
		size += stored
	}
	use.Revisions++
	use.Bytes += int64(size)
	if kind == versionHead {
		use.Keys++
		use.LiveBytes += int64(size)
	}
	return nil
}

// finish gives the report of a walk that is done.
func (w *keyspaceWalk) finish() Keyspace { return w.sums.finish() }
