package boltfile

import (
	"io"
	"slices"
	"sync"
)

// Checked implements dbfile.CopyChecker.
func (v *view) Checked(image io.ReaderAt, size int64) io.ReaderAt {
	return &checkedCopy{of: v.of, image: image, size: size, manifest: v.manifest}
}

// checkedCopy reads an image (the bytes of the database file at one commit), and checks each leaf page of the key
// bucket right after the caller has read it, while the page is still cached. A check before the copy would miss
// corruption that happens during the copy. A check after the copy would read a large database twice, and keep the
// receiver waiting until it times out.
//
// checkedCopy also returns zeros for free pages, which still contain values that were deleted and compacted. A page
// counts as free if the check has not reached it from the root. That is safe in two doubtful cases:
//   - A page to which no branch points may be an overflow page of a leaf. But an overflow page always follows its
//     leaf, and every leaf before the end of a read has been checked by then.
//   - Corruption can hide a live page from the walk. But then the checksums differ, and the copy fails before its
//     last byte.
type checkedCopy struct {
	of       *File
	image    io.ReaderAt
	size     int64
	manifest *manifest // the manifest of the view that is copied

	mu     sync.Mutex
	walk   *walk     // nil before the first read
	leaves []pageRef // key bucket leaves still to be checked, in file order
	err    error
}

func (c *checkedCopy) ReadAt(b []byte, offset int64) (int, error) {
	if offset >= c.size {
		return 0, io.EOF
	}
	end := min(offset+int64(len(b)), c.size)
	n, err := diskReader{c.image}.ReadAt(b[:end-offset], offset)
	if err == nil {
		err = c.check(end)
	}
	if err != nil {
		return 0, c.of.noteDamage(err)
	}
	c.zeroFreePages(b[:n], offset)
	if n < len(b) {
		return n, io.EOF
	}
	return n, nil
}

// zeroFreePages clears the free pages in b, which was read at offset. The check must have passed up to the end of b.
func (c *checkedCopy) zeroFreePages(b []byte, offset int64) {
	pageSize := c.walk.meta.pageSize
	for len(b) > 0 {
		n := min(int64(len(b)), pageSize-offset%pageSize)
		if !c.walk.hasContent(uint64(offset / pageSize)) {
			clear(b[:n])
		}
		b, offset = b[n:], offset+n
	}
}

// check checks the pages before the offset end. After an error, it returns that error on every call, because a walk
// cannot resume.
func (c *checkedCopy) check(end int64) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err == nil {
		c.err = c.checkThrough(end)
	}
	return c.err
}

func (c *checkedCopy) checkThrough(end int64) error {
	if c.walk == nil {
		w, leaves, err := c.checkAllButLeaves()
		if err != nil {
			return err
		}
		c.walk = w
		c.leaves = leaves
		slices.SortFunc(c.leaves, comparePages)
	}
	read, _ := slices.BinarySearchFunc(c.leaves, pageRef{id: uint64(end / c.walk.meta.pageSize)}, comparePages)
	for _, s := range c.walk.spans(c.leaves[:read]) {
		if err := c.walk.workers[0].checkSpan(&s); err != nil {
			return err
		}
	}
	c.leaves = c.leaves[read:]
	if end < c.size {
		return nil
	}
	c.leaves = nil
	// All pages but the key bucket's leaves were checked before the caller read them, and may have become corrupt since.
	// They are few, so check them again.
	again, _, err := c.checkAllButLeaves()
	if err != nil {
		return err
	}
	again.workers[0].added[keyBucket] = c.walk.sums()[keyBucket]
	if again.meta.transaction == c.manifest.transaction { // otherwise the image has later writes, which its seal covers
		if err := again.compareSums(c.manifest.sums, c.manifest.records, chooseAll); err != nil {
			return err
		}
	}
	return again.checkSeal()
}

// checkAllButLeaves walks and checks the image, except for the leaves of the key bucket, which it returns unread.
func (c *checkedCopy) checkAllButLeaves() (w *walk, leaves []pageRef, err error) {
	w, err = walkOf(c.image, c.size, nil)
	if err != nil {
		return nil, nil, err
	}
	w.workersMax = 1
	err = w.run(func(level []pageRef) ([]pageRef, error) {
		reached, err := w.reachedKeyLeaves(level)
		if !reached {
			return level, err
		}
		var others []pageRef
		for _, ref := range level {
			if !ref.inKeyBucket() {
				others = append(others, ref)
			}
		}
		leaves = slices.DeleteFunc(level, func(r pageRef) bool { return !r.inKeyBucket() })
		return others, nil
	})
	if err != nil {
		return nil, nil, err
	}
	return w, leaves, w.workers[0].checkFreelist()
}
