package mvcc

import (
	"bytes"

	"troupe/proto"
	"troupe/storeactor/internal/codec"
	"troupe/storeactor/internal/keyspace"
	"troupe/storeactor/internal/schema"
)

// KeyspaceWalk is a walk over the keys of a range and their versions, which may end and go on at any version.
type KeyspaceWalk struct {
	keys schema.KeyRange // what is left
	// after is the last version counted of the key that is first in keys.
	after proto.Version
	sums  keyspace.Sums
	bytes []byte // for the keys of versions
}

// NewKeyspaceWalk begins a walk.
func NewKeyspaceWalk(q keyspace.Query) *KeyspaceWalk {
	keys := schema.PrefixRange(q.Within)
	keys.From = bytes.Clone(keys.From) // overwritten as the walk goes on
	return &KeyspaceWalk{keys: keys, sums: keyspace.NewSums(q)}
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
		if !w.sums.BeginKey(e.key) {
			return true
		}
		e.eachAfter(w.after, func(version proto.Version, kind versionKind) bool {
			if most <= 0 {
				done = false
				return false
			}
			most--
			var use keyspace.PrefixUse
			if use, err = w.useOf(v, e, version, kind); err != nil {
				return false
			}
			w.sums.Add(&use)
			w.after = version
			return true
		})
		return done && err == nil
	})
	return done && err == nil, err
}

// useOf returns what one version takes.
func (w *KeyspaceWalk) useOf(v *View, e *keyEntry, version proto.Version,
	kind versionKind) (keyspace.PrefixUse, error) {
	size := schema.RevisionKeyBytes
	if kind == versionTombstone {
		kv := codec.KeyValue{Key: e.key}
		size = schema.TombstoneKeyBytes + kv.Size()
	} else if record := v.recent.find(version); record != nil {
		size += len(record)
	} else {
		w.bytes = schema.AppendVersionKey(w.bytes[:0], version)
		stored, _, err := v.file.ValueSize(proto.BucketKey, w.bytes)
		if err != nil {
			return keyspace.PrefixUse{}, err
		}
		size += stored
	}
	use := keyspace.PrefixUse{Revisions: 1, Bytes: int64(size)}
	if kind == versionHead {
		use.Keys, use.LiveBytes = 1, use.Bytes
	}
	return use, nil
}

// Finish gives the report of a walk that is done.
func (w *KeyspaceWalk) Finish() keyspace.Report { return w.sums.Finish() }

// HeadBytes returns what the current revision of a key takes, or 0 if the key does not exist. It reads no value.
func HeadBytes(v *View, key []byte) (int64, error) {
	e := v.peek(key)
	if e == nil || !e.alive() {
		return 0, nil
	}
	use, err := new(KeyspaceWalk).useOf(v, e, e.live.last(), versionHead)
	return use.Bytes, err
}
