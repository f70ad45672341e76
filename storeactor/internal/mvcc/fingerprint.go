package mvcc

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
	"weak"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/schema"
	"troupe/storeactor/internal/valuecache"
)

// Members compare their data at each start. That comparison must cost far less than HashKV, which reads the whole
// database, so it uses a digest. A digest covers every key and the revision of the key's last change, both of which the
// index has in memory. A digest reads the values of only the most recently written keys, because two members whose data
// has diverged differ in what was written last.
//
// Unlike HashKV, a digest depends only on what a read at the digest's revision returns. It does not depend on how far a
// member has compacted.

const (
	// A digest, the checksum by which members compare their data at a start, covers up to digestValuesMax values, newest
	// first, and stops earlier once it has read digestBytesMax. Members of different releases compare their digests, so
	// neither number may ever change.
	digestValuesMax = 10_000
	digestBytesMax  = 4 << 20

	// digestBufferBytes is how many bytes of keys are collected for one call of the CRC function.
	digestBufferBytes = 32 << 10

	// A digest's computation calls its rest function, which may pause, after this many keys or values. Either number takes
	// about half a millisecond.
	keysPerRest   = 8192
	valuesPerRest = 256
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// DigestKey identifies a digest, so that the digest can be cached. The digest at a given revision never changes, unless
// a snapshot from the leader replaces the store's data.
type DigestKey struct {
	// history identifies the store's data through its value cache, which is replaced whenever a snapshot is installed.
	history weak.Pointer[valuecache.Cache]
	at      proto.Revision
}

// DigestKeyOf returns the key of a view's digest at a revision.
func DigestKeyOf(v *View, at proto.Revision) DigestKey { return DigestKey{weak.Make(v.cache), at} }

// Digest returns a checksum of the keys that exist at the given revision, of their mod revisions, and of the values of
// the most recently written of those keys (see digestValuesMax). It calls rest at intervals, so that the caller can
// pause or abort the work. It returns ErrCompacted, ErrFutureRevision, ErrViewCutOff, the error of a read, or the error
// of rest.
func Digest(v *View, at proto.Revision, rest func() error) (sum uint32, err error) {
	if !HasIndex(v.state) {
		return 0, dbfile.ErrViewCutOff
	}
	if at, err = v.readRevision(at, v.revision); err != nil {
		return 0, err
	}
	var newest newestVersions
	buffer := make([]byte, 0, 2*digestBufferBytes)
	err = v.eachKeyAt(at, rest, func(key []byte, version proto.Version) {
		newest.add(version)
		buffer = append(buffer, key...)
		buffer = binary.LittleEndian.AppendUint64(buffer, uint64(version.Main))
		if len(buffer) >= digestBufferBytes {
			sum = crc32.Update(sum, castagnoli, buffer)
			buffer = buffer[:0]
		}
	})
	if err != nil {
		return 0, err
	}
	sum = crc32.Update(sum, castagnoli, buffer)
	newest.sort()
	read := 0
	for i, version := range slices.Backward(newest.versions) {
		record, _, err := v.record(version)
		if err != nil {
			return 0, err
		}
		sum = crc32.Update(sum, castagnoli, record)
		if read += len(record); read >= digestBytesMax {
			break
		}
		if i%valuesPerRest == valuesPerRest-1 {
			if err := rest(); err != nil {
				return 0, err
			}
		}
	}
	return sum, nil
}

// NewestRecord returns the checksum of the newest put at or below the revision upTo whose key has not changed since.
// The result is zero if there is no such put. A compaction keeps such a record, so members can compare the record even
// if the revision upTo is compacted.
func NewestRecord(v *View, upTo proto.Revision, rest func() error) (proto.RecordSum, error) {
	if !HasIndex(v.state) {
		return proto.RecordSum{}, dbfile.ErrViewCutOff
	}
	var newest proto.Version
	err := v.eachKeyAt(v.revision, rest, func(_ []byte, version proto.Version) {
		if version.Main <= upTo && newest.Less(version) {
			newest = version
		}
	})
	if err != nil || newest.Main == 0 {
		return proto.RecordSum{}, err
	}
	return Record(v, newest)
}

// Record returns the checksum of the record that the put with the given version has stored. The result is zero if the
// view does not have that record.
func Record(v *View, version proto.Version) (proto.RecordSum, error) {
	record, found, err := v.record(version)
	if err != nil || !found {
		return proto.RecordSum{}, err
	}
	return proto.RecordSum{Version: version, Sum: crc32.Checksum(record, castagnoli)}, nil
}

// eachKeyAt calls f in key order for each key that exists at the given revision. The key is valid only during the call
// of f.
func (v *View) eachKeyAt(at proto.Revision, rest func() error, f func(key []byte, version proto.Version)) (err error) {
	walked := 0
	v.tree.Ascend(nil, func(e *keyEntry) bool {
		// Skip the empty key. It is the marker of a restore with --bump-revision, and no client can read it.
		if found, exists := e.get(at); exists && len(e.key) > 0 {
			f(e.key, found.version)
		}
		if walked++; walked%keysPerRest == 0 {
			err = rest()
		}
		return err == nil
	})
	return err
}

// record reads the record of a put, without adding it to the value cache.
func (v *View) record(version proto.Version) (_ []byte, found bool, _ error) {
	if record := v.recent.find(version); record != nil {
		return record, true, nil
	}
	return v.lookup(version)
}

// newestVersions collects the digestValuesMax highest of the versions that are added to it.
type newestVersions struct {
	versions []proto.Version
	// dropped is the highest version that was discarded as too old. Versions up to dropped are ignored.
	dropped proto.Version
}

func (n *newestVersions) add(version proto.Version) {
	if n.dropped.Less(version) {
		n.versions = append(n.versions, version)
	}
	if len(n.versions) == 4*digestValuesMax {
		n.thin()
	}
}

// thin drops about the older half of the versions, using the median of a sample. Sorting the versions instead would
// take most of the time of Digest if the keys were written in ascending order. So thin sorts only if that median would
// leave fewer than digestValuesMax versions.
func (n *newestVersions) thin() {
	var sample []proto.Version
	for i := 0; i < len(n.versions); i += digestValuesMax / 16 {
		sample = append(sample, n.versions[i])
	}
	slices.SortFunc(sample, schema.CompareVersions)
	middle := sample[len(sample)/2]
	newer := 0
	for _, version := range n.versions {
		if middle.Less(version) {
			newer++
		}
	}
	if newer < digestValuesMax {
		n.sort()
		return
	}
	n.dropped = middle
	n.versions = slices.DeleteFunc(n.versions, func(version proto.Version) bool { return !middle.Less(version) })
}

// sort puts the versions in ascending order, and keeps only the highest digestValuesMax.
func (n *newestVersions) sort() {
	slices.SortFunc(n.versions, schema.CompareVersions)
	if excess := len(n.versions) - digestValuesMax; excess > 0 {
		n.dropped = n.versions[excess-1]
		n.versions = slices.Delete(n.versions, 0, excess)
	}
}
