package backend

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"slices"
	"sync"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/schema"
)

// castagnoli is the polynomial of etcd's hashes.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// HashRule says which records of the key bucket a hash counts. The rule is etcd 3.7.3's, so that members of both kinds
// can be compared (etcd-internals section 7).
type HashRule struct {
	// Revision: nothing above it counts.
	Revision proto.Revision
	// Compacted is the compact revision the hash is made at, -1 when the store was never compacted. Of the records at or
	// below it only those count that Keep lists; and a tombstone exactly at it does not, because etcd before 3.5.16
	// deleted it and all must agree.
	Compacted proto.Revision
	// Keep is ascending.
	Keep []proto.Version
}

// emptyKeyHash is HashKV without records: CRC32-C over the bucket's name. Key and value of every record that counts are
// added to it, in order.
var emptyKeyHash = crc32.Update(0, castagnoli, []byte(proto.BucketKey))

// runningCRC is the CRC32-C of records in a row. It gathers small ones first: the library sums three parts of a long
// slice at once, but not of a short one.
type runningCRC struct {
	sum     uint32
	waiting []byte
}

// crcGatherBytes is how much a runningCRC gathers. It fits the processor's first cache.
const crcGatherBytes = 16 << 10

func newRunningCRC(sum uint32) *runningCRC {
	return &runningCRC{sum: sum, waiting: make([]byte, 0, crcGatherBytes)}
}

func (c *runningCRC) add(key, value []byte) {
	if len(value) < crcGatherBytes/16 && len(c.waiting)+len(key)+len(value) <= crcGatherBytes {
		c.waiting = append(append(c.waiting, key...), value...)
		return
	}
	c.sum = crc32.Update(crc32.Update(c.value(), castagnoli, key), castagnoli, value)
}

func (c *runningCRC) value() uint32 {
	c.sum = crc32.Update(c.sum, castagnoli, c.waiting)
	c.waiting = c.waiting[:0]
	return c.sum
}

// HashKeyValues computes HashKV over a view by the rule. It reads all of the key bucket up to the rule's revision.
func HashKeyValues(view dbfile.FileView, rule HashRule) (uint32, error) {
	sum, keep := newRunningCRC(emptyKeyHash), rule.Keep
	err := scanVersions(view, rule.Revision, func(key, value []byte, v proto.Version, tombstone bool) {
		for len(keep) > 0 && keep[0].Less(v) {
			keep = keep[1:]
		}
		if v.Main == rule.Compacted && tombstone || v.Main <= rule.Compacted && (len(keep) == 0 || keep[0] != v) {
			return
		}
		sum.add(key, value)
	})
	return sum.value(), err
}

// scanVersions calls f for each record of the key bucket at or below a revision.
func scanVersions(
	view dbfile.FileView, through proto.Revision, f func(key, value []byte, v proto.Version, tombstone bool),
) error {
	if through < 0 {
		return nil // etcd takes a negative revision as "before everything"
	}
	var damaged error
	end := schema.AppendVersionKey(nil, proto.Version{Main: through + 1})
	err := view.Scan(proto.BucketKey, nil, end, func(key, value []byte) bool {
		v, tombstone, ok := schema.ParseVersionKey(key)
		if !ok {
			damaged = fmt.Errorf("%w: key bucket holds the key %x", dbfile.ErrDamaged, key)
			return false
		}
		f(key, value, v, tombstone)
		return true
	})
	return cmp.Or(err, damaged)
}

// hashWholeFile computes Hash over a view: CRC32-C over the name of every bucket and all keys and values in it, in
// order, without the three meta records that differ between equal members.
func hashWholeFile(view dbfile.FileView) (uint32, error) {
	sum := newRunningCRC(0)
	for _, name := range dbfile.Buckets {
		sum.add([]byte(name), nil)
		err := view.Scan(name, nil, nil, func(key, value []byte) bool {
			if name == proto.BucketMeta && schema.MetaOutsideHash(key) {
				return true
			}
			sum.add(key, value)
			return true
		})
		if err != nil {
			return 0, err
		}
	}
	return sum.value(), nil
}

// StoredHashes are the hashes of the last finished compactions of this process, by revision. etcd answers HashKV at
// exactly such a revision with what the compaction saw before it deleted, at the compact revision before it, also when
// the revision has been compacted further since.
type StoredHashes struct {
	mu     sync.Mutex
	hashes []HashResult
}

// All returns a copy, oldest first.
func (s *StoredHashes) All() []HashResult {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.hashes)
}

func (s *StoredHashes) clear() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hashes = nil
}

// add keeps the newest ones only.
func (s *StoredHashes) add(h HashResult) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hashes = append(s.hashes, h)
	slices.SortFunc(s.hashes, func(a, b HashResult) int { return cmp.Compare(a.HashRevision, b.HashRevision) })
	if extra := len(s.hashes) - hashesStoredMax; extra > 0 {
		s.hashes = append([]HashResult(nil), s.hashes[extra:]...)
	}
}

// at gives the stored hash of that very revision.
func (s *StoredHashes) at(revision proto.Revision) (HashResult, bool) {
	for _, h := range s.All() {
		if h.HashRevision == revision {
			return h, true
		}
	}
	return HashResult{}, false
}
