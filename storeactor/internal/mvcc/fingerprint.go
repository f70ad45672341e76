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

// Members compare their data at each start, so that must cost far less than HashKV, which reads the whole database. A
// digest covers every key with the revision of its last change, which the index has in memory. Of the values it reads
// only the newest, because two histories that have parted differ in what was written last.
//
// Unlike HashKV, it depends only on what a read at that revision returns, and not on how far a member has compacted.

const (
	// A digest covers so many values, the newest first, until it has read digestBytesMax. Members of different releases
	// compare digests, so neither number may change.
	digestValuesMax = 10_000
	digestBytesMax  = 4 << 20

	// digestBufferBytes lets one call of the CRC cover many keys.
	digestBufferBytes = 32 << 10

	// A walk rests after so many keys or values, which take about half a millisecond.
	keysPerRest   = 8192
	valuesPerRest = 256
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// DigestKey names a digest, which never changes until a leader's snapshot replaces the history.
type DigestKey struct {
	// history is the cache, which is replaced with it.
	history weak.Pointer[valuecache.Cache]
	at      proto.Revision
}

// DigestKeyOf returns the key of a view's digest at a revision.
func DigestKeyOf(v *View, at proto.Revision) DigestKey { return DigestKey{weak.Make(v.cache), at} }

// Digest returns the digest of the keys at a revision. It calls rest between its pieces of work. Errors: ErrCompacted,
// ErrFutureRevision, those of a read and of rest.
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

// NewestRecord returns the last put up to a revision whose key has not changed since. A compaction keeps such a record,
// so it can be compared where that revision cannot. The result is zero if there is none.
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

// Record returns the checksum of a put. The result is zero if the view does not hold that put.
func Record(v *View, version proto.Version) (proto.RecordSum, error) {
	record, found, err := v.record(version)
	if err != nil || !found {
		return proto.RecordSum{}, err
	}
	return proto.RecordSum{Version: version, Sum: crc32.Checksum(record, castagnoli)}, nil
}

// eachKeyAt calls f for the keys that exist at a revision, in order. The key is valid during the call.
func (v *View) eachKeyAt(at proto.Revision, rest func() error, f func(key []byte, version proto.Version)) (err error) {
	walked := 0
	v.tree.Ascend(nil, func(e *keyEntry) bool {
		// The empty key is the marker of a restore with a bump, which no client can read.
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

// record reads a put without filling the cache.
func (v *View) record(version proto.Version) (_ []byte, found bool, _ error) {
	if record := v.recent.find(version); record != nil {
		return record, true, nil
	}
	return v.lookup(version)
}

// newestVersions collects the digestValuesMax highest versions.
type newestVersions struct {
	versions []proto.Version
	// dropped is the highest version that is known not to be among them.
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

// thin drops about the older half. Sorting instead would take most of a digest's time if later keys are newer.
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

// sort puts the versions in ascending order, and drops the excess.
func (n *newestVersions) sort() {
	slices.SortFunc(n.versions, schema.CompareVersions)
	if excess := len(n.versions) - digestValuesMax; excess > 0 {
		n.dropped = n.versions[excess-1]
		n.versions = slices.Delete(n.versions, 0, excess)
	}
}
