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

// checkedCopy checks the leaves of the key bucket right behind its reader, while they are cached. A check before the
// copy would miss damage that happens during it. One after the copy would read a large database twice, and keep the
// receiver waiting until it times out.
type checkedCopy struct {
	of       *File
	image    io.ReaderAt
	size     int64
	manifest *manifest // the view's

	mu     sync.Mutex
	walk   *walk  // nil before the first read
	leaves []span // still to be checked, in the order of the file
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
	switch {
	case err != nil:
		return 0, c.of.noteDamage(err)
	case n < len(b):
		return n, io.EOF
	}
	return n, nil
}

// check repeats its first error, because a walk cannot resume after one.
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
		c.leaves = w.spans(leaves)
	}
	for len(c.leaves) > 0 && int64(c.leaves[0].end)*c.walk.meta.pageSize <= end {
		if err := c.walk.workers[0].checkSpan(&c.leaves[0]); err != nil {
			return err
		}
		c.leaves = c.leaves[1:]
	}
	if end < c.size {
		return nil
	}
	c.leaves = nil
	// The other pages were checked before the reader got them. They are few, so they are checked once more.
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

// checkAllButLeaves walks the image, and returns the leaves of the key bucket unread.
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
