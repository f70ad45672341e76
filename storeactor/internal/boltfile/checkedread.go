package boltfile

import (
	"troupe/storeactor/internal/checksum"
	"troupe/storeactor/internal/dbfile"
)

// checkLookup verifies the result of a lookup against the checksums in the manifest. A nil value means that the key
// was not found.
func (v *view) checkLookup(bucket int, key, value []byte) error {
	if bucket != keyBucket {
		// Outside the key bucket, only a whole bucket has a checksum. Checking all of it is affordable, because such
		// lookups are rare and the buckets have few records.
		return v.checkBucket(bucket)
	}
	position, ok := checksum.PositionOf(key)
	if !ok || v.manifest == nil || v.manifest.records == nil {
		return nil
	}
	crc, stored := v.manifest.records.Find(position)
	if stored != (value != nil) || stored && crc != checksum.Of(key, value) {
		return wrongRecord(position, key, value)
	}
	return nil
}

// checkSmallBuckets checks all buckets but the key bucket.
func (f *File) checkSmallBuckets() error {
	v, err := f.openView()
	if err != nil {
		return err
	}
	defer v.Release()
	for bucket, name := range dbfile.Buckets {
		if bucket == keyBucket {
			continue
		}
		if err := v.read(name, v.checkBucket); err != nil {
			return err
		}
	}
	return nil
}

func (v *view) checkBucket(bucket int) error {
	return v.scan(bucket, nil, nil, func(_, _ []byte) bool { return true })
}

// scanCheck verifies a scan against the checksums in the view's manifest, the in-memory description of what the commit
// must contain. In the key bucket, it checks each record before the caller sees it, and checks that no record is
// skipped. Any other bucket is checked at the end of the scan, and only if the scan covered the whole bucket. The same
// goes for the key bucket if manifest.records is nil.
type scanCheck struct {
	bucket int

	byRecord bool
	next     checksum.Cursor

	bySum  bool
	unseen checksum.Sum
}

func (v *view) checkScan(bucket int, from, to []byte) scanCheck {
	switch m := v.manifest; {
	case m == nil:
		return scanCheck{}
	case bucket == keyBucket && m.records != nil:
		return scanCheck{bucket: bucket, byRecord: true, next: m.records.From(from)}
	default:
		return scanCheck{bucket: bucket, bySum: len(from) == 0 && to == nil, unseen: m.sums[bucket]}
	}
}

func (s *scanCheck) record(key, value []byte) error {
	switch {
	case s.bySum:
		s.unseen -= checksum.Of(key, value).Term()
	case !s.byRecord:
	case !s.next.Before(nil):
		return wrongSum(string(dbfile.Buckets[s.bucket]))
	case s.next.CRC() != checksum.Of(key, value):
		return wrongRecord(s.next.Position(), key, value)
	default:
		s.next.Next()
	}
	return nil
}

func (s *scanCheck) end(v *view, to []byte) error {
	switch {
	case s.bySum && s.unseen != 0:
		return v.locateIn(s.bucket, -s.unseen)
	case s.byRecord && s.next.Before(to):
		return wrongRecord(s.next.Position(), nil, nil)
	}
	return nil
}
