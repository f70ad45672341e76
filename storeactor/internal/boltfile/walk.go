package boltfile

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"troupe/storeactor/internal/dbfile"
)

const (
	// walkWorkers is how many goroutines read and check pages. It is also the depth of the disk's queue, which is why it
	// does not follow the number of cores.
	walkWorkers = 8
	// spanBytesMax is the part of the file that a worker reads with one call.
	spanBytesMax = 1 << 20
	// gapBytesMax is the longest distance between two wanted pages that is read through rather than skipped. What lies
	// between two leaves is mostly the overflow of the first, which is needed too.
	gapBytesMax = 128 << 10
)

// Records receives the records of the key bucket while the pages are checked, so that nobody has to read them again.
type Records interface {
	// Part is called once per worker, never concurrently. The worker passes its share of the records to the result, in
	// no particular order. The slices are valid only during the call. offset is where the value lies in the file.
	Part() func(key, value []byte, offset int64)
}

// walk visits all reachable pages of a file, one level of the tree at a time. Each level is read in the order of the
// file and not of the keys: once bbolt has reused freed pages the two are unrelated, and a depth-first walk of a
// database that is not cached would cost one disk seek per page.
type walk struct {
	checkOptions
	file    *os.File // nil for the image of a view
	pages   io.ReaderAt
	meta    boltMeta
	records Records         // nil if nobody wants them
	used    []atomic.Uint64 // one bit per page
	listed  []uint64        // one bit per page that a stored freelist names; nil without such a list
	workers []*pageChecker

	workersMax int
	buckets    [bucketCount]storedBucket
	index      uint64 // the applied index
	// observe, if set, gets every record, from several goroutines.
	observe    func(record)
	sealBroken bool // the pages are sound, but the records are not those that were sealed
}

// checkPages verifies the checksums and the page structure of a bbolt file. bbolt's own check trusts the offsets
// in the mapped pages and runs in a goroutine of its own, where a damaged page would crash the process.
// One valid meta page is enough, because a crash may tear the other.
func checkPages(f *os.File, records Records) (*walk, error) {
	return checkFile(f, records, checkOptions{})
}

// checkOptions are what a member's start adds to a check.
type checkOptions struct {
	keepChecksums bool    // of the key bucket's records, for the manifest
	evidence      string  // of an earlier finding
	mapping       uintptr // if not 0, a mapping of the file in which to populate what has been read
}

// checkFile is checkPages with options.
func checkFile(f *os.File, records Records, options checkOptions) (*walk, error) {
	stat, err := f.Stat()
	if err != nil {
		return nil, err
	}
	w, err := walkOf(f, stat.Size(), records)
	if err != nil {
		return nil, err
	}
	w.file = f
	w.checkOptions = options
	return w, w.checkKnowing(parseEvidence(options.evidence))
}

// walkOf prepares a walk over the last commit in the bytes of a file.
func walkOf(pages io.ReaderAt, size int64, records Records) (*walk, error) {
	meta, valid, err := newestBoltMeta(pages, size)
	if err != nil {
		return nil, err
	}
	if valid == 0 {
		return nil, fmt.Errorf("%w: no valid bbolt header in a file of %d bytes", dbfile.ErrDamaged, size)
	}
	if have := uint64(size / meta.pageSize); have < meta.pages {
		return nil, fmt.Errorf("%w: truncated after %d of %d pages", dbfile.ErrDamaged, have, meta.pages)
	}
	return newWalk(pages, meta, records), nil
}

func newWalk(pages io.ReaderAt, meta boltMeta, records Records) *walk {
	return &walk{
		pages: diskReader{pages}, meta: meta, records: records,
		used: make([]atomic.Uint64, meta.pages/64+1), workersMax: walkWorkers,
	}
}

// checkAll checks all pages, the freelist and the checksums.
func (w *walk) checkAll() error {
	if err := w.run(chooseAll); err != nil {
		return err
	}
	if err := w.workers[0].checkFreelist(); err != nil {
		return err
	}
	return w.checkSeal()
}

// chooser selects the pages of a level that a walk reads.
type chooser func(level []pageRef) ([]pageRef, error)

func chooseAll(level []pageRef) ([]pageRef, error) { return level, nil }

// run checks, from the root down, the pages that choose selects on each level.
func (w *walk) run(choose chooser) error {
	if err := w.claim(w.meta.root); err != nil {
		return err
	}
	level := []pageRef{{id: w.meta.root, parent: &parent{tree: rootTree}}}
	for depth := 0; len(level) > 0; depth++ {
		if depth == boltDepthMax {
			return damagedPage(level[0].id, "is too deep in the tree")
		}
		chosen, err := choose(level)
		if err != nil {
			return err
		}
		if level, err = w.checkLevel(chosen); err != nil {
			return err
		}
	}
	return nil
}

// reachedKeyLeaves reports whether a level holds the leaves of the key bucket, which all have the same depth.
func (w *walk) reachedKeyLeaves(level []pageRef) (bool, error) {
	i := slices.IndexFunc(level, pageRef.inKeyBucket)
	if i < 0 {
		return false, nil
	}
	p := boltPage{head: make([]byte, boltPageHeader)}
	_, err := w.pages.ReadAt(p.head, int64(level[i].id)*w.meta.pageSize)
	return err == nil && p.kind() == boltLeafPage, err
}

// claim records the one permitted use of a page.
func (w *walk) claim(id uint64) error {
	if id < 2 || id >= w.meta.pages {
		return damagedPage(id, "is outside the file")
	}
	if bit := uint64(1) << (id % 64); w.used[id/64].Or(bit)&bit != 0 {
		return damagedPage(id, "is used twice")
	}
	return nil
}

func (w *walk) isFree(id uint64) bool { return w.used[id/64].Load()&(1<<(id%64)) == 0 }

// hasContent reports whether a page is a meta page, or belongs to a tree or to the stored freelist itself. The pages
// that this list names are claimed too, but have no content.
func (w *walk) hasContent(id uint64) bool {
	listed := w.listed != nil && w.listed[id/64]&(1<<(id%64)) != 0
	return id < 2 || !w.isFree(id) && !listed
}

func comparePages(a, b pageRef) int { return cmp.Compare(a.id, b.id) }

// span is a part of the file that is read at once, and the pages that begin in it.
type span struct {
	refs []pageRef
	end  uint64 // the first page that is not read
	err  error
}

// spans sorts the pages of a level and groups them.
func (w *walk) spans(level []pageRef) (spans []span) {
	slices.SortFunc(level, comparePages)
	spanPages, gapPages := uint64(spanBytesMax/w.meta.pageSize), uint64(gapBytesMax/w.meta.pageSize)
	first := 0
	for i, ref := range level {
		end := ref.id + 1
		if i+1 < len(level) && level[i+1].id-ref.id <= gapPages {
			end = level[i+1].id
			if end-level[first].id < spanPages {
				continue
			}
		}
		spans = append(spans, span{refs: level[first : i+1], end: end})
		first = i + 1
	}
	return spans
}

// checkLevel checks the pages of one level and returns their children. Of several damaged pages it names the first.
func (w *walk) checkLevel(level []pageRef) (children []pageRef, err error) {
	spans := w.spans(level)
	workers := min(w.workersMax, len(spans))
	for len(w.workers) < workers {
		c := &pageChecker{walk: w}
		if w.records != nil {
			c.record = w.records.Part()
		}
		w.workers = append(w.workers, c)
	}
	var next atomic.Int64
	var running sync.WaitGroup
	for _, c := range w.workers[:workers] {
		running.Go(func() {
			for i := next.Add(1) - 1; i < int64(len(spans)); i = next.Add(1) - 1 {
				if spans[i].err = c.checkSpan(&spans[i]); spans[i].err != nil {
					next.Store(int64(len(spans)))
				}
			}
		})
	}
	running.Wait()
	for i := range spans {
		if spans[i].err != nil {
			return nil, spans[i].err
		}
	}
	var found [][]pageRef
	for _, c := range w.workers[:workers] {
		found = append(found, c.earlier...)
		found = append(found, c.children)
		c.earlier = nil
		c.children = nil
	}
	return slices.Concat(found...), nil
}
