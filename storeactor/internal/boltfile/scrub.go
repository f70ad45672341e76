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

// scrubWaits are the pauses before a range that has failed is read again. A fault that outlasts them is a finding.
var scrubWaits = []time.Duration{time.Second, 2 * time.Second, 4 * time.Second}

// Scrub implements dbfile.Checksummed. Each step checks a range of revisions in a view of its own. One view for the
// whole scrub would keep freed pages from being reused, and could make a busy database grow to its quota.
func (f *File) Scrub(pause func(least time.Duration) error) error {
	records := f.lastManifest().records
	if records == nil {
		return errors.New("the key bucket holds a key that is no revision")
	}
	s := &scrub{of: f, pause: pause}
	err := s.run(records.Last()) // a scrub must not chase the writes
	return cmp.Or(f.Damage(), s.finding(), err, s.unchecked)
}

// scrub is one pass over the database.
type scrub struct {
	of    *File
	pause func(least time.Duration) error
	// lost is the first fault of the disk's copy that the page cache does not have. lostRanges counts all such ranges.
	lost       error
	lostRanges int
	// unchecked is the first other error that has kept a range from being checked on the disk.
	unchecked error
}

// scrubResult is what one look at a range has shown.
type scrubResult struct {
	next []byte
	// onDisk is the error of the direct read. cached is that of the read through the page cache, which follows it.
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
		case r.cached != nil: // only what the member's own reads would see halts it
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

// checkRangeWithRetries repeats a look whose reads fail. Once the disk is known to be failing, it no longer waits for
// the disk.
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

// checkRange checks one range on the disk, and through the page cache if that does not succeed.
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
		r.onDisk = nil // as after any other error of the open: the system has no direct reads
	}
	r.next, r.cached = v.checkRange(v.file, from)
	return r
}

// finding returns what the disk has lost, or nil.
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

// checkRange checks some leaves of the key bucket, beginning with the one for from, and the pages above them. With a
// nil from it also checks the other buckets. It returns the first key of the next leaf, or nil.
func (v *view) checkRange(file io.ReaderAt, from []byte) (next []byte, err error) {
	pages, err := v.imageOn(file)
	if err != nil {
		return nil, err
	}
	w, err := walkOf(pages, pages.Size(), nil)
	if err != nil {
		return nil, err
	}
	w.workersMax = 1 // the WAL may share the disk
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

// scrubRange narrows a walk to one step of a scrub.
type scrubRange struct {
	walk *walk
	from []byte
	// low and high limit the keys that the chosen leaves must hold. nil is no limit.
	low, high []byte
}

func (r *scrubRange) choose(level []pageRef) (chosen []pageRef, err error) {
	var keys []pageRef // the children of one page, in order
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
