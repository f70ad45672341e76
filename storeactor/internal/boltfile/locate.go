package boltfile

import (
	"cmp"
	"fmt"
	"strings"
	"sync"

	"troupe/storeactor/internal/checksum"
	"troupe/storeactor/internal/dbfile"
)

// record is a record as it was read. The key is valid only during the call that passes it.
type record struct {
	bucket int
	key    []byte
	crc    checksum.CRC
}

// fingerprint identifies a record and its content. The high half is a checksum of the bucket name and the key, and the
// low half is the record's CRC. Fingerprints of corrupt records are stored on disk, so that a later Open recognizes
// those records (see evidence).
type fingerprint uint64

func (r record) fingerprint() fingerprint {
	return fingerprint(checksum.Of([]byte(dbfile.Buckets[r.bucket]), r.key))<<32 | fingerprint(r.crc)
}

func (r record) place() string {
	if p, ok := checksum.PositionOf(r.key); ok && r.bucket == keyBucket {
		return fmt.Sprint("revision ", p.Revision())
	}
	return fmt.Sprintf("bucket %s, key %.40q", dbfile.Buckets[r.bucket], r.key)
}

// explains reports whether corruption of this record alone can have made its bucket's checksum too high by excess. That
// checksum is a sum, to which each record contributes CRC.Term. If this record is the cause, its contribution minus
// excess is what the intact record contributed. That number must be 0 or the Term of some CRC, and only one in 2^32
// numbers is such a Term.
func (r record) explains(excess checksum.Sum) bool {
	before := r.crc.Term() - excess
	return before == 0 || before.IsTerm()
}

// locatedDamage is an error for corruption, together with the records that are known to be corrupt.
type locatedDamage struct {
	error
	records []fingerprint
	// complete means that these records explain every difference that the check has found.
	complete bool
}

func (d *locatedDamage) Unwrap() error { return d.error }

// suspects collects corrupt records. It is safe for concurrent use.
type suspects struct {
	mu      sync.Mutex
	records []fingerprint
	place   string       // the place of the first record
	excess  checksum.Sum // what the corruption of these records has added to the bucket's sum
}

func (s *suspects) add(r record, excess checksum.Sum) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.records) == 0 {
		s.place = r.place()
	}
	if len(s.records) <= evidenceRecordsMax { // one record too many shows that the list is incomplete
		s.records = append(s.records, r.fingerprint())
	}
	s.excess += excess
}

// locator finds the corrupt records that explain why the sum of the record checksums in a bucket differs from the
// expected sum. With a table of the records' CRCs, it finds every changed record of the key bucket. Without a table, it
// can derive a record from the difference only if no other record in that bucket has changed.
type locator struct {
	excess   bucketSums
	table    *checksum.Table // may be nil
	suspects [bucketCount]suspects
}

func (l *locator) observe(r record) {
	excess := l.excess[r.bucket]
	switch {
	case excess == 0:
	case r.bucket == keyBucket && l.table != nil:
		p, _ := checksum.PositionOf(r.key)
		if want, stored := l.table.Find(p); stored && want != r.crc {
			l.suspects[r.bucket].add(r, r.crc.Term()-want.Term())
		}
	case r.explains(excess):
		l.suspects[r.bucket].add(r, excess)
	}
}

// result returns damage together with the corrupt records that were found. If several records of a bucket could each
// explain the whole difference, none of them is reported.
func (l *locator) result(damage error) error {
	located := &locatedDamage{error: damage, complete: true}
	var place, bucketPlace string
	for i := range l.suspects {
		s := &l.suspects[i]
		switch {
		case l.excess[i] == 0:
		case s.excess == l.excess[i]:
			located.records = append(located.records, s.records...)
			place = cmp.Or(place, s.place)
		default:
			located.complete = false
			bucketPlace = cmp.Or(bucketPlace, "bucket "+string(dbfile.Buckets[i]))
		}
	}
	if place != "" {
		located.error = fmt.Errorf("%w (%s)", damage, place)
	}
	return &dbfile.Fault{Err: located, Place: cmp.Or(place, bucketPlace)}
}

// compareSums returns an error unless the sums of a finished walk equal want. choose selects the pages that the sums
// cover.
func (w *walk) compareSums(want bucketSums, table *checksum.Table, choose chooser) error {
	var names []string
	for i, found := range w.sums() {
		if found != want[i] {
			names = append(names, string(dbfile.Buckets[i]))
		}
	}
	if len(names) == 0 {
		return nil
	}
	return w.locate(wrongSum(strings.Join(names, " and bucket ")), want, table, choose)
}

// locate walks the pages again to find the corrupt records, and adds them to damage. If that walk fails, it returns
// damage unchanged.
func (w *walk) locate(damage error, want bucketSums, table *checksum.Table, choose chooser) error {
	l := &locator{table: table}
	for i, found := range w.sums() {
		l.excess[i] = found - want[i]
	}
	again := newWalk(w.pages, w.meta, nil)
	again.workersMax = w.workersMax
	again.observe = l.observe
	if again.run(choose) != nil {
		return damage
	}
	return l.result(damage)
}

// locateIn is like locate, for one bucket of a view whose sum is too high by excess.
func (v *view) locateIn(bucket int, excess checksum.Sum) error {
	l := &locator{}
	l.excess[bucket] = excess
	c := cursor{tree: &v.trees[bucket]}
	for key, value := c.seek(nil); key != nil; key, value = c.next() {
		l.observe(record{bucket, key, checksum.Of(key, value)})
	}
	if c.err != nil {
		return c.err
	}
	return l.result(wrongSum(string(dbfile.Buckets[bucket])))
}

func wrongSum(bucket string) error {
	return fmt.Errorf("%w: the records of bucket %s do not match their checksum", dbfile.ErrDamaged, bucket)
}

// wrongRecord returns the error for the record of the key bucket at the revision p, which is missing or differs from
// the record that was written. key and value are what was found in its place, or nil.
func wrongRecord(p checksum.Position, key, value []byte) error {
	err := fmt.Errorf("%w: the record of revision %d is missing or does not match its checksum", dbfile.ErrDamaged,
		p.Revision())
	if at, ok := checksum.PositionOf(key); ok && at == p && value != nil {
		changed := record{keyBucket, key, checksum.Of(key, value)}
		err = &locatedDamage{error: err, records: []fingerprint{changed.fingerprint()}, complete: true}
	}
	return &dbfile.Fault{Err: err, Place: fmt.Sprint("revision ", p.Revision())}
}
