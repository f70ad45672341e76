package boltfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"os"

	"go.etcd.io/bbolt"

	"troupe/storeactor/internal/dbfile"
)

// Layout of bbolt's pages. A page header holds id (8 bytes), type (2), element count (2) and overflow pages (4).
const (
	boltVersion      = 2
	boltPageHeader   = 16
	boltElementSize  = 16
	boltBucketHeader = 16
	boltBranchPage   = 0x01
	boltLeafPage     = 0x02
	boltFreelistPage = 0x10
	boltBucketFlag   = 0x01
	boltNoFreelist   = math.MaxUint64
	// boltDepthMax bounds the recursion. Branch pages have two children or more, so no real tree comes close.
	boltDepthMax = 64
)

// checkPages verifies the page structure of a bbolt file, checking all bounds. bbolt's own check trusts the offsets
// in the mapped pages and runs in a goroutine of its own, where a damaged page would crash the process.
// One valid meta page is enough, because a crash may tear the other.
func checkPages(path string) (err error) {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	return checkOpenPages(f)
}

func checkOpenPages(f *os.File) error {
	stat, err := f.Stat()
	if err != nil {
		return err
	}
	meta, valid := newestBoltMeta(f, stat.Size())
	if valid == 0 {
		return fmt.Errorf("%w: no valid bbolt header in a file of %d bytes", dbfile.ErrDamaged, stat.Size())
	}
	if have := uint64(stat.Size() / meta.pageSize); have < meta.pages {
		return fmt.Errorf("%w: truncated after %d of %d pages", dbfile.ErrDamaged, have, meta.pages)
	}
	c := &pageChecker{file: f, meta: meta, seen: make([]byte, meta.pages/8+1)}
	var unmap func()
	c.mapped, unmap = mapForReading(f, int64(meta.pages)*meta.pageSize)
	defer unmap()
	if err := c.tree(meta.root, subtree{root: true}); err != nil {
		return err
	}
	return c.freelist()
}

// pageChecker walks all reachable pages. It keeps one bit per page, and one buffer per level of the tree.
type pageChecker struct {
	file    io.ReaderAt
	mapped  []byte // the whole file, which saves a system call per page; nil if it cannot be mapped
	meta    boltMeta
	seen    []byte
	buffers [boltDepthMax][]byte
}

// subtree is what a parent page requires of the pages below it.
type subtree struct {
	low, high []byte // low <= key < high; nil is no limit
	depth     int
	root      bool // the root bucket holds only buckets, and no other bucket holds any
}

// boltPage is a page with its overflow pages, or the page inside an inline bucket.
type boltPage struct {
	id           uint64
	offset, size int64
	head         []byte // the bytes from offset on, at least the header
}

func (p *boltPage) kind() uint16 { return binary.LittleEndian.Uint16(p.head[8:]) }
func (p *boltPage) count() int64 { return int64(binary.LittleEndian.Uint16(p.head[10:])) }

// boltElement is one entry of a branch page (key, child) or of a leaf page (key, flags, value).
type boltElement struct {
	key                []byte
	child              uint64
	flags              int64
	valueAt, valueSize int64
}

func damagedPage(id uint64, problem string) error {
	return fmt.Errorf("%w: page %d %s", dbfile.ErrDamaged, id, problem)
}

// claim records the one permitted use of a page.
func (c *pageChecker) claim(id uint64) error {
	if id < 2 || id >= c.meta.pages {
		return damagedPage(id, "is outside the file")
	}
	if c.seen[id/8]&(1<<(id%8)) != 0 {
		return damagedPage(id, "is used twice")
	}
	c.seen[id/8] |= 1 << (id % 8)
	return nil
}

// load claims a page and reads its beginning into the buffer of that depth.
func (c *pageChecker) load(id uint64, depth int) (*boltPage, error) {
	if depth >= boltDepthMax {
		return nil, damagedPage(id, "is too deep in the tree")
	}
	if err := c.claim(id); err != nil {
		return nil, err
	}
	if c.buffers[depth] == nil {
		c.buffers[depth] = make([]byte, min(c.meta.pageSize, 64<<10))
	}
	p := &boltPage{id: id, offset: int64(id) * c.meta.pageSize, head: c.buffers[depth]}
	if c.mapped != nil {
		p.head = c.mapped[p.offset:]
	} else if _, err := c.file.ReadAt(p.head, p.offset); err != nil {
		return nil, err
	}
	if binary.LittleEndian.Uint64(p.head) != id {
		return nil, damagedPage(id, "has a wrong header")
	}
	overflow := uint64(binary.LittleEndian.Uint32(p.head[12:]))
	for i := range overflow {
		if err := c.claim(id + 1 + i); err != nil {
			return nil, err
		}
	}
	p.size = int64(1+overflow) * c.meta.pageSize
	return p, nil
}

// read returns n bytes of a page.
func (c *pageChecker) read(p *boltPage, at, n int64) ([]byte, error) {
	if at+n > p.size {
		return nil, damagedPage(p.id, "points beyond its end")
	}
	if at+n <= int64(len(p.head)) {
		return p.head[at : at+n], nil
	}
	b := make([]byte, n)
	_, err := c.file.ReadAt(b, p.offset+at)
	return b, err
}

func (c *pageChecker) element(p *boltPage, i int64) (e boltElement, err error) {
	at := boltPageHeader + i*boltElementSize
	b, err := c.read(p, at, boltElementSize)
	if err != nil {
		return e, err
	}
	field := func(n int) int64 { return int64(binary.LittleEndian.Uint32(b[4*n:])) }
	var keyAt, keySize int64
	if p.kind() == boltBranchPage {
		keyAt, keySize, e.child = at+field(0), field(1), binary.LittleEndian.Uint64(b[8:])
	} else {
		e.flags, keyAt, keySize, e.valueSize = field(0), at+field(1), field(2), field(3)
	}
	e.valueAt = keyAt + keySize
	// The first key follows the last element directly, which exposes a damaged count.
	if keySize == 0 || keySize > bbolt.MaxKeySize || e.valueAt+e.valueSize > min(p.size, math.MaxInt32) ||
		i == 0 && keyAt != boltPageHeader+p.count()*boltElementSize {
		return e, damagedPage(p.id, "has an element with an invalid position or size")
	}
	e.key, err = c.read(p, keyAt, keySize)
	return e, err
}

func (c *pageChecker) tree(id uint64, s subtree) error {
	p, err := c.load(id, s.depth)
	if err != nil {
		return err
	}
	if p.kind() != boltLeafPage && p.kind() != boltBranchPage {
		return damagedPage(id, "is neither a branch nor a leaf")
	}
	if p.count() == 0 && (p.kind() == boltBranchPage || s.low != nil) {
		return damagedPage(id, "is empty")
	}
	return c.elements(p, s)
}

// elements checks the entries of a page and everything below them, last first: each key limits the entry before it.
func (c *pageChecker) elements(p *boltPage, s subtree) error {
	for i := p.count() - 1; i >= 0; i-- {
		e, err := c.element(p, i)
		switch {
		case err != nil:
		case bytes.Compare(e.key, s.low) < 0 || s.high != nil && bytes.Compare(e.key, s.high) >= 0:
			err = damagedPage(p.id, "has keys out of order")
		case p.kind() == boltBranchPage:
			err = c.tree(e.child, subtree{low: e.key, high: s.high, depth: s.depth + 1, root: s.root})
		case s.root && e.flags == boltBucketFlag:
			err = c.bucket(p, e, s.depth+1)
		case s.root || e.flags != 0:
			err = damagedPage(p.id, "has an element of the wrong type")
		}
		if err != nil {
			return err
		}
		s.high = e.key
	}
	return nil
}

// bucket checks a bucket: its value names a root page, or contains a leaf page.
func (c *pageChecker) bucket(p *boltPage, e boltElement, depth int) error {
	value := &boltPage{id: p.id, offset: p.offset + e.valueAt, size: e.valueSize}
	header, err := c.read(value, 0, boltBucketHeader)
	if err != nil {
		return err
	}
	if root := binary.LittleEndian.Uint64(header); root != 0 {
		return c.tree(root, subtree{depth: depth})
	}
	inline := &boltPage{id: p.id, offset: value.offset + boltBucketHeader, size: value.size - boltBucketHeader}
	if inline.head, err = c.read(inline, 0, boltPageHeader); err != nil {
		return err
	}
	if inline.kind() != boltLeafPage || inline.count() == 0 && inline.size != boltPageHeader {
		return damagedPage(p.id, "has an invalid inline bucket")
	}
	return c.elements(inline, subtree{depth: depth})
}

// freelist checks that a stored list of free pages names no page in use. Servers store none, but offline tools may.
func (c *pageChecker) freelist() error {
	if c.meta.freelist == boltNoFreelist {
		return nil
	}
	p, err := c.load(c.meta.freelist, 0)
	if err != nil {
		return err
	}
	if p.kind() != boltFreelistPage {
		return damagedPage(p.id, "is not a freelist")
	}
	at, count := int64(boltPageHeader), uint64(p.count())
	if count == math.MaxUint16 { // the real count comes first
		at, count = at+8, binary.LittleEndian.Uint64(p.head[at:])
	}
	for i := range count {
		b, err := c.read(p, at+8*int64(i), 8)
		if err != nil {
			return err
		}
		if err := c.claim(binary.LittleEndian.Uint64(b)); err != nil {
			return err
		}
	}
	return nil
}
