package boltfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"

	"troupe/storeactor/internal/checksum"
	"troupe/storeactor/internal/dbfile"
)

// scrubLeavesMax is how many leaves of the key bucket one step of a scrub reads.
const scrubLeavesMax = 128

// Scrub implements dbfile.Checksummed. Each step checks a range of revisions in a view of its own. One view for the
// whole scrub would keep freed pages from being reused, and could make a busy database grow to its quota.
func (f *File) Scrub(pause func() error) error {
	records := f.lastManifest().records
	if records == nil {
		return errors.New("the key bucket holds a key that is no revision")
	}
	last := records.Last() // a scrub must not chase the writes
	var from []byte
	for {
		next, err := f.scrubStep(from)
		switch {
		case errors.Is(err, dbfile.ErrViewCutOff):
		case err != nil || next == nil || last.Before(next):
			return err
		default:
			from = next
		}
		if err := pause(); err != nil {
			return err
		}
	}
}

// scrubStep checks one range on the disk. Only what the member's own reads would see counts as damage.
func (f *File) scrubStep(from []byte) (next []byte, err error) {
	v, err := f.openView()
	if err != nil {
		return nil, err
	}
	defer v.Release()
	var onDisk error
	if direct, err := v.openDirect(); err == nil {
		defer direct.Close()
		next, onDisk = v.checkRange(&alignedReader{from: direct}, from)
		if onDisk == nil {
			return next, nil
		}
	}
	next, err = v.checkRange(v.file, from)
	if err == nil && errors.Is(onDisk, dbfile.ErrDamaged) {
		return nil, fmt.Errorf("%w (%s)", dbfile.ErrOnlyCached, onDisk.Error())
	}
	return next, f.noteDamage(err)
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
	found := w.sums()
	want := found
	if from == nil {
		want = v.manifest.sums
	}
	want[keyBucket] = r.sumOf(v.manifest.records)
	return r.high, compareSums(found, want)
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
