package boltfile

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"io"
	"os"
	"slices"

	"troupe/proto"
	"troupe/storeactor/internal/checksum"
	"troupe/storeactor/internal/dbfile"
)

// DamagedFile reads the parts of a corrupt database that are still readable. It skips each page and each element of a
// page that it cannot read.
type DamagedFile struct {
	reader *pageChecker // used only for its bounds-checked read methods
	// headers are the valid meta pages, newest first.
	headers []boltMeta
	// stopped returns the error of OpenDamaged's context. Once that error is not nil, every page counts as unreadable.
	stopped func() error
}

// OpenDamaged reads the meta pages of a corrupt database file. A DamagedFile skips a page whose read fails, and does
// not report the error, so the caller has to record failed reads itself. Once ctx has ended, all pages count as
// unreadable, so the caller must discard any result.
func OpenDamaged(ctx context.Context, file io.ReaderAt, size int64) *DamagedFile {
	f := &DamagedFile{stopped: ctx.Err}
	newest, valid, _ := newestBoltMeta(file, size)
	if valid > 0 {
		f.headers = append(f.headers, newest)
		if older, ok, _ := olderBoltMeta(file, &newest); ok && older.root != newest.root {
			f.headers = append(f.headers, older)
		}
	}
	pageSize := cmp.Or(newest.pageSize, int64(os.Getpagesize()))
	f.reader = &pageChecker{walk: &walk{pages: file, meta: boltMeta{pageSize: pageSize, pages: uint64(size / pageSize)}}}
	return f
}

// page reads the page with the given ID. It returns nil unless the page is readable, and is a branch or a leaf.
func (f *DamagedFile) page(id uint64) *boltPage {
	meta := &f.reader.meta
	if id < 2 || id >= meta.pages || f.stopped() != nil {
		return nil
	}
	p := &boltPage{id: id, offset: int64(id) * meta.pageSize, head: make([]byte, meta.pageSize)}
	_, err := f.reader.pages.ReadAt(p.head, p.offset)
	if err != nil || binary.LittleEndian.Uint64(p.head) != id || p.kind() != boltLeafPage && p.kind() != boltBranchPage {
		return nil
	}
	p.size = int64(min(1+uint64(binary.LittleEndian.Uint32(p.head[12:])), meta.pages-id)) * meta.pageSize
	return p
}

// leaves yields all leaf pages of the file, including free pages and pages that no tree leads to.
func (f *DamagedFile) leaves(yield func(*boltPage) bool) {
	for id := range f.reader.meta.pages {
		if p := f.page(id); p != nil && p.kind() == boltLeafPage && !yield(p) {
			return
		}
	}
}

// AllRecords calls record for each readable record of every leaf page, whichever bucket or commit the page belongs to.
func (f *DamagedFile) AllRecords(record func(key, value []byte)) {
	for p := range f.leaves {
		f.walkTree(p, func(key, value []byte) bool {
			record(key, value)
			return true
		})
	}
}

// Commit is the state of a DamagedFile after one bbolt commit. The zero value has no buckets.
type Commit struct {
	// tops has the top page of each bucket's tree, or nil if that page is lost.
	tops      [bucketCount]*boltPage
	sequences [bucketCount]uint64
	// transaction is bbolt's number of the commit. It is 0 if no meta page refers to the commit.
	transaction uint64
	// sealConfirmed is true if the meta page records that the seal (the stored digest of all checksums) was valid in this
	// commit or in the previous commit.
	sealConfirmed bool
}

// Commits returns the commits that the file's meta pages refer to, newest first. It leaves out a commit whose root page
// is unreadable.
func (f *DamagedFile) Commits() (commits []*Commit) {
	for _, header := range f.headers {
		if c := f.commitAt(f.page(header.root)); c != nil {
			c.transaction = header.transaction
			c.sealConfirmed = header.sealHoldsIn > 0 && header.sealHoldsIn+1 >= header.transaction
			commits = append(commits, c)
		}
	}
	return commits
}

// FindCommits searches the whole file for pages that look like the root page of a commit, and returns those commits.
// Later commits may have reused the pages below such a root.
func (f *DamagedFile) FindCommits() (commits []*Commit) {
	for p := range f.leaves {
		if e, err := f.reader.element(p, 0); err != nil || e.flags != boltBucketFlag {
			continue
		}
		if c := f.commitAt(p); c != nil {
			commits = append(commits, c)
		}
	}
	slices.SortStableFunc(commits, func(a, b *Commit) int {
		return cmp.Compare(b.sequences[metaBucket], a.sequences[metaBucket])
	})
	return commits
}

// commitAt returns the commit that has the given root page, or nil if that page leads to no bucket.
func (f *DamagedFile) commitAt(root *boltPage) *Commit {
	c := &Commit{}
	f.walkTree(root, func(name, value []byte) bool {
		i := bucketNumber(proto.Bucket(name))
		if i < 0 || len(value) < boltBucketHeader {
			return false
		}
		c.sequences[i] = binary.LittleEndian.Uint64(value[8:])
		inline := value[boltBucketHeader:]
		if len(inline) < boltPageHeader {
			c.tops[i] = f.page(binary.LittleEndian.Uint64(value))
		} else {
			c.tops[i] = &boltPage{head: inline, size: int64(len(inline))}
		}
		return true
	})
	if c.tops == [bucketCount]*boltPage{} {
		return nil
	}
	return c
}

// Gap is a place in a bucket where records are missing. After and Before are the keys of the readable records on either
// side. A nil After stands for the start of the bucket, and a nil Before for its end.
type Gap struct{ After, Before []byte }

// ReadBucket passes the readable records of a bucket to accept, in key order, and returns the gaps where records are
// missing. A record for which accept returns false counts as missing. accept may keep the slices.
func (f *DamagedFile) ReadBucket(c *Commit, name proto.Bucket, accept func(key, value []byte) bool) []Gap {
	return f.walkTree(c.tops[bucketNumber(name)], accept)
}

// Compare compares the checksums that the commit has stored with read, which has for each bucket the sum of the
// checksums of the records that the caller has read. If all sums match, verified is true. Otherwise differing lists the
// buckets that do not match. differing is empty if the stored checksums do not apply, because another program has
// written to the database since they were stored.
func (c *Commit) Compare(read map[proto.Bucket]checksum.Sum) (verified bool, differing []proto.Bucket) {
	var found, stored bucketSums
	for i, name := range dbfile.Buckets {
		found[i] = read[name]
		stored[i] = checksum.Sum(c.sequences[i])
	}
	s := seal(c.sequences[metaBucket])
	if s.covers(&found) {
		return true, nil
	}
	stored[metaBucket] = found[metaBucket]
	metaSound := s.covers(&stored)
	if !metaSound && !c.sealConfirmed && !s.writtenIn(c.transaction) && !s.writtenIn(c.transaction-1) {
		return false, nil
	}
	for i, name := range dbfile.Buckets {
		if c.tops[i] == nil || found[i] != stored[i] || i == metaBucket && !metaSound {
			differing = append(differing, name)
		}
	}
	return false, differing
}

// tolerantWalk reads one B+ tree depth first. Where a page or a record is unreadable, it records a gap and continues.
type tolerantWalk struct {
	file   *DamagedFile
	accept func(key, value []byte) bool
	seen   map[uint64]bool
	last   []byte // the last key accepted
	gaps   []Gap
}

func (f *DamagedFile) walkTree(top *boltPage, accept func(key, value []byte) bool) []Gap {
	w := &tolerantWalk{file: f, accept: accept, seen: map[uint64]bool{}}
	w.visit(top, nil, 0)
	return w.gaps
}

func (w *tolerantWalk) inGap() bool { return len(w.gaps) > 0 && w.gaps[len(w.gaps)-1].Before == nil }

func (w *tolerantWalk) miss() {
	if !w.inGap() {
		w.gaps = append(w.gaps, Gap{After: w.last})
	}
}

// visit reads the page p and all pages below it. Their keys must be less than high. A nil high is no limit.
func (w *tolerantWalk) visit(p *boltPage, high []byte, depth int) {
	// An empty page counts as corrupt, unless it is the page of an inline bucket, which is then only a page header.
	if p == nil || w.seen[p.id] || depth == boltDepthMax || p.count() == 0 && p.size > boltPageHeader {
		w.miss()
		return
	}
	w.seen[p.id] = true
	for i := range p.count() {
		e, err := w.file.reader.element(p, i)
		switch {
		case err != nil:
			w.miss()
		case p.kind() == boltBranchPage:
			limit := high
			if next, err := w.file.reader.element(p, i+1); err == nil && i+1 < p.count() {
				limit = next.key
			}
			w.visit(w.file.page(e.child), limit, depth+1)
		default:
			w.record(p, e, high)
		}
	}
}

func (w *tolerantWalk) record(p *boltPage, e boltElement, high []byte) {
	value, err := w.file.reader.read(p, e.valueAt, e.valueSize)
	inOrder := bytes.Compare(e.key, w.last) > 0 && (high == nil || bytes.Compare(e.key, high) < 0)
	if err != nil || !inOrder || !w.accept(e.key, value) {
		w.miss()
		return
	}
	if w.inGap() {
		w.gaps[len(w.gaps)-1].Before = e.key
	}
	w.last = e.key
}
