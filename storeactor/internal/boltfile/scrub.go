package boltfile

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"syscall"
	"time"

	"troupe/proto"
	"troupe/storeactor/internal/checksum"
	"troupe/storeactor/internal/dbfile"
)

// scrubLeavesMax is how many leaves of the key bucket one step of a scrub reads.
const scrubLeavesMax = 128

// scrubWaits are the pauses of the scrub, the periodic check of the whole database, before it reads a range of leaves
// again after a fault that may be temporary (see checkRangeWithRetries). Such a fault is reported only if the last
// retry fails too.
var scrubWaits = []time.Duration{time.Second, 2 * time.Second, 4 * time.Second}

// Scrub implements dbfile.Checksummed. It checks the database in steps, and opens a new view (read transaction) for
// each step's range of revisions. A single view for the whole scrub would keep bbolt from reusing freed pages, so a
// busy database could grow to its quota.
func (f *File) Scrub(pause func(least time.Duration) error) error {
	records := f.lastManifest().records
	if records == nil {
		return errors.New("the key bucket holds a key that is no revision")
	}
	s := &scrub{of: f, pause: pause}
	// Stop at the record that is the last one now, or constant writes could keep the scrub from ending.
	err := s.run(records.Last())
	return cmp.Or(f.Damage(), s.finding(), err, s.unchecked)
}

// scrub is the state of one pass that checks the whole database.
type scrub struct {
	of    *File
	pause func(least time.Duration) error
	// lost is the error of the first range that is bad on the disk but intact in the page cache. lostRanges counts all
	// such ranges.
	lost       error
	lostRanges int
	// unchecked is the first error that prevented the check of a range on the disk, but shows neither corruption nor a
	// failing disk.
	unchecked error
}

// scrubResult is the result of one check of a range of leaves.
type scrubResult struct {
	next []byte
	// onDisk is the error of the direct read, which bypasses the page cache. cached is the error of the read through the
	// page cache, which is made only if the direct read has not succeeded.
	onDisk, cached error
}

func (r scrubResult) diskFails() bool {
	return errors.Is(r.onDisk, dbfile.ErrDamaged) || errors.Is(r.onDisk, dbfile.ErrUnreadable)
}

func (s *scrub) run(last checksum.Position) error {
	var from []byte
	for s.of.Damage() == nil {
		r, err := s.checkRangeWithRetries(from)
		switch {
		case err != nil:
			return err
		case errors.Is(errors.Join(r.onDisk, r.cached), dbfile.ErrViewCutOff):
		case r.cached != nil: // halt the member only for a fault that its normal reads would meet too
			return s.of.noteDamage(r.cached)
		default:
			s.noteDisk(r)
			if r.next == nil || last.Before(r.next) {
				return nil
			}
			from = r.next
		}
		if err := s.pause(0); err != nil {
			return err
		}
	}
	return nil
}

func (s *scrub) noteDisk(r scrubResult) {
	if !r.diskFails() {
		s.unchecked = cmp.Or(s.unchecked, r.onDisk)
		return
	}
	s.lost = cmp.Or(s.lost, r.onDisk)
	s.lostRanges++
}

// checkRangeWithRetries checks a range of leaves, and repeats the check after each of scrubWaits while the fault may be
// temporary. That is so if the range is unreadable through the page cache. It is also so if the range is bad only when
// the cache is bypassed, unless an earlier range has already shown that the disk is failing. Corruption that is seen
// through the page cache is not retried.
func (s *scrub) checkRangeWithRetries(from []byte) (scrubResult, error) {
	r := s.checkRange(from)
	for _, wait := range scrubWaits {
		inDoubt := errors.Is(r.cached, dbfile.ErrUnreadable) || r.cached == nil && r.diskFails() && s.lost == nil
		if !inDoubt {
			break
		}
		if err := s.pause(wait); err != nil {
			return r, err
		}
		r = s.checkRange(from)
	}
	return r, nil
}

// checkRange checks one range of leaves with direct reads from the disk. If that does not succeed, it checks the range
// again through the page cache.
func (s *scrub) checkRange(from []byte) (r scrubResult) {
	v, err := s.of.beginView()
	if err != nil {
		return scrubResult{cached: err}
	}
	defer v.Release()
	direct, err := v.openDirect()
	if err == nil {
		defer direct.Close()
		r.next, r.onDisk = v.checkRange(&alignedReader{from: direct}, from)
		if r.onDisk == nil {
			return r
		}
	}
	switch {
	case proto.IsIOFailure(err):
		r.onDisk = err
	case errors.Is(r.onDisk, syscall.EINVAL):
		// The system does not support direct reads, which is no fault. Check the range only through the page cache.
		r.onDisk = nil
	}
	r.next, r.cached = v.checkRange(v.file, from)
	return r
}

// finding returns an error that reports the ranges which are bad on the disk but intact in the page cache. It returns
// nil if there are none.
func (s *scrub) finding() error {
	if s.lost == nil {
		return nil
	}
	err := fmt.Errorf("%w: %s: %d of its ranges fail; the first: %s", dbfile.ErrOnlyCached, s.of.path, s.lostRanges,
		s.of.named(s.lost).Error())
	finding := proto.Finding{Kind: proto.DiskCopyDamaged, File: s.of.path, Reason: err.Error()}
	if fault, found := errors.AsType[*dbfile.Fault](s.lost); found {
		finding.Place = fault.Place
	}
	return &proto.FindingError{Finding: finding, Err: err}
}

// checkRange checks up to scrubLeavesMax leaves of the key bucket, and the branch pages above them. It begins with the
// leaf that covers the key from. If from is nil, it also checks all other buckets. It returns the first key of the next
// unchecked leaf, or nil at the end of the bucket.
func (v *view) checkRange(file io.ReaderAt, from []byte) (next []byte, err error) {
	pages, err := v.imageOn(file)
	if err != nil {
		return nil, err
	}
	w, err := walkOf(pages, pages.Size(), nil)
	if err != nil {
		return nil, err
	}
	w.workersMax = 1 // read one span at a time, because the WAL may be on the same disk
	r := scrubRange{walk: w, from: from}
	if err := w.run(r.choose); err != nil {
		return nil, err
	}
	want := w.sums()
	if from == nil {
		want = v.manifest.sums
	}
	want[keyBucket] = r.sumOf(v.manifest.records)
	return r.high, w.compareSums(want, v.manifest.records, r.choose)
}

// scrubRange selects the pages that a walk reads in one step of a scrub.
type scrubRange struct {
	walk *walk
	from []byte
	// low and high bound the range of keys that the chosen leaves cover. nil means no bound.
	low, high []byte
}

func (r *scrubRange) choose(level []pageRef) (chosen []pageRef, err error) {
	var keys []pageRef // the candidates in the key bucket: children of one page, in key order
	for _, ref := range level {
		_, high := ref.limits()
		switch {
		case !ref.inKeyBucket():
			if ref.parent.tree == rootTree || r.from == nil {
				chosen = append(chosen, ref)
			}
		case len(high) > 0 && bytes.Compare(high, r.from) <= 0:
			r.low = high
		default:
			keys = append(keys, ref)
		}
	}
	leaves, err := r.walk.reachedKeyLeaves(keys)
	if err != nil || len(keys) == 0 {
		return chosen, err
	}
	count := 1
	if leaves {
		count = min(len(keys), scrubLeavesMax)
	}
	if _, high := keys[count-1].limits(); len(high) > 0 {
		r.high = high
	}
	return slices.Concat(chosen, keys[:count]), nil
}

func (r *scrubRange) sumOf(records *checksum.Table) (sum checksum.Sum) {
	for c := records.From(r.low); c.Before(r.high); c.Next() {
		sum += c.CRC().Term()
	}
	return sum
}
