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
	// walkWorkers is the number of goroutines that read and check pages. It also sets how many reads are queued at the
	// disk, so it does not depend on the number of cores.
	walkWorkers = 8
	// spanBytesMax limits how much of the file a worker reads with one call.
	spanBytesMax = 1 << 20
	// gapBytesMax is the largest distance between two needed pages for which a worker also reads the bytes in between,
	// instead of skipping them. The bytes between two leaves are mostly overflow pages of the first leaf, which the worker
	// needs anyway.
	gapBytesMax = 128 << 10
)

// Records receives the records of the key bucket while the pages are checked, which saves reading the file twice.
type Records interface {
	// Part returns the function to which one worker passes its share of the records, in no particular order. Part is
	// called once per worker, and never concurrently. key and value are valid only until that function returns. offset is
	// the position of the value in the file.
	Part() func(key, value []byte, offset int64)
}

// walk checks all reachable pages of a bbolt file, one level of the tree at a time. It reads the pages of each level in
// file order instead of key order. Once bbolt has reused freed pages, the two orders are unrelated, so a depth-first
// walk of a database that is not cached would cost one disk seek per page.
type walk struct {
	checkOptions
	file    *os.File // nil if the walk reads a view of an open database (see view.Image)
	pages   io.ReaderAt
	meta    boltMeta
	records Records         // receives the key bucket's records; may be nil
	used    []atomic.Uint64 // one bit per page, set by claim
	listed  []uint64        // one bit per page, set if the page is on the stored freelist; nil without a freelist
	workers []*pageChecker

	workersMax int
	buckets    [bucketCount]storedBucket
	index      uint64 // the applied raft index that is stored in the database
	// observe, if set, is called for every record. Several goroutines call it concurrently.
	observe    func(record)
	sealBroken bool // the page structure is intact, but the records do not match the stored checksum (the seal)
}

// checkPages verifies the checksums and the page structure of a bbolt file. One valid meta page is enough, because a
// crash may leave the other half written.
//
// bbolt's own check is not usable for this. It trusts the offsets in the mapped pages and runs in its own goroutine, so
// a corrupt page would crash the process.
func checkPages(f *os.File, records Records) (*walk, error) {
	return checkFile(f, records, checkOptions{})
}

// checkOptions are optional additions to the check of a file. A starting member uses all of them.
type checkOptions struct {
	keepChecksums bool    // keep the checksum of each record of the key bucket, for the manifest
	evidence      string  // describes corruption that was found earlier and must be gone; see parseEvidence
	mapping       uintptr // if not 0, the address of a memory mapping of the file; see keepCached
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

// walkOf prepares a walk over the newest commit of a bbolt file, whose size bytes are read from pages.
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

// chooser selects which pages of one level of the tree a walk checks.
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

// reachedKeyLeaves reports whether level contains the leaves of the key bucket. Those leaves all have the same depth,
// so reading one page header is enough.
func (w *walk) reachedKeyLeaves(level []pageRef) (bool, error) {
	i := slices.IndexFunc(level, pageRef.inKeyBucket)
	if i < 0 {
		return false, nil
	}
	p := boltPage{head: make([]byte, boltPageHeader)}
	_, err := w.pages.ReadAt(p.head, int64(level[i].id)*w.meta.pageSize)
	return err == nil && p.kind() == boltLeafPage, err
}

// claim marks a page as used. It returns a corruption error if the page is a meta page, lies outside the file, or is
// already marked, because a valid file refers to each page only once.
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

// hasContent reports whether a page is a meta page, belongs to a tree, or stores the freelist. It returns false for the
// free pages on the stored freelist, although checkFreelist marks those as used too.
func (w *walk) hasContent(id uint64) bool {
	listed := w.listed != nil && w.listed[id/64]&(1<<(id%64)) != 0
	return id < 2 || !w.isFree(id) && !listed
}

func comparePages(a, b pageRef) int { return cmp.Compare(a.id, b.id) }

// span is a range of the file that a worker reads with one call. refs are the pages to check that begin in the range.
type span struct {
	refs []pageRef
	end  uint64 // the ID of the first page after the range
	err  error
}

// spans sorts the pages of a level by ID, and groups nearby pages into spans.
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

// checkLevel checks the pages of one level in parallel, and returns their children. If several pages are corrupt, the
// error is for the page that comes first in the file.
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
