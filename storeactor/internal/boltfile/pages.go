package boltfile

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"go.etcd.io/bbolt"

	"troupe/proto"
	"troupe/storeactor/internal/checksum"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/schema"
)

// Layout of bbolt's pages. A page header holds id (8 bytes), type (2), element count (2) and overflow pages (4).
const (
	boltVersion      = 2
	boltPageHeader   = 16
	boltElementSize  = 16
	boltBucketHeader = 16
	boltBranchPage   = 0x01
	boltLeafPage     = 0x02
	boltMetaPage     = 0x04
	boltFreelistPage = 0x10
	boltBucketFlag   = 0x01
	boltNoFreelist   = math.MaxUint64
	// boltDepthMax limits the depth of a walk. Every branch page has at least two children, so no valid tree is nearly
	// this deep.
	boltDepthMax = 64
)

// treeKind identifies the kind of B+tree that a page belongs to.
type treeKind uint8

const (
	rootTree  treeKind = iota // the top-level tree; it contains only buckets, and no other tree contains a bucket
	keyTree                   // the key bucket
	otherTree                 // any other bucket
)

// parent holds what is needed to check the children of a branch page: their key ranges, and the tree that they belong
// to. The root page of a tree has a parent without keys.
type parent struct {
	keys   []byte // the first key of each child, then the upper limit of the last child, all concatenated
	tree   treeKind
	bucket int // the bucket's index in dbfile.Buckets, or -1; see bucketNumber
}

// pageRef refers to a page that a walk, the level-by-level check of the file, has reached but has not checked yet. A
// walk holds a pageRef for every leaf of the file at once, so the struct must be small. It therefore stores the page's
// key range as offsets into parent.keys. Every key k of the page must satisfy
// parent.keys[low:high] <= k < parent.keys[high:high+highSize].
type pageRef struct {
	id        uint64
	parent    *parent
	low, high uint32
	highSize  uint32
}

// limits returns the bounds of the page's keys: low <= key < high. An empty slice means that there is no bound.
func (r pageRef) limits() (low, high []byte) {
	return r.parent.keys[r.low:r.high], r.parent.keys[r.high:][:r.highSize]
}

func (r pageRef) inKeyBucket() bool { return r.parent.tree == keyTree }

// pageChecker holds the state of one worker goroutine of a walk.
type pageChecker struct {
	*walk
	record   func(key, value []byte, offset int64) // receives the key bucket's records; may be nil
	children []pageRef                             // pages queued for the next level since the last beginBranch
	earlier  [][]pageRef                           // pages queued for the next level before the last beginBranch
	buffer   []byte                                // the bytes of the span that is being checked
	value    []byte                                // scratch space for a value that extends beyond buffer

	added      bucketSums // per bucket, the sum of the checksums of the records that this worker has read
	checksums  checksum.Builder
	nextLeaf   []byte // the lower limit of the next leaf in key order; any other leaf starts a new run in checksums
	foreignKey bool   // this worker has found a key in the key bucket that is not a revision
}

// boltPage is a page with its overflow pages, or the page inside an inline bucket.
type boltPage struct {
	id           uint64
	offset, size int64
	head         []byte // the loaded bytes of the file from offset on; includes at least the page header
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
	place := fmt.Sprint("page ", id)
	return &dbfile.Fault{Err: fmt.Errorf("%w: %s %s", dbfile.ErrDamaged, place, problem), Place: place}
}

// load reads the pages with IDs in [first, end) into c.buffer.
func (c *pageChecker) load(first, end uint64) error {
	size := int(int64(end-first) * c.meta.pageSize)
	c.buffer = slices.Grow(c.buffer[:0], size)[:size]
	if _, err := c.pages.ReadAt(c.buffer, int64(first)*c.meta.pageSize); err != nil {
		return fmt.Errorf("pages %d to %d: %w", first, end-1, err)
	}
	return nil
}

func (c *pageChecker) checkSpan(s *span) error {
	first := s.refs[0].id
	if err := c.load(first, s.end); err != nil {
		return err
	}
	c.keepCached(first, s.end)
	for _, ref := range s.refs {
		p, err := c.page(ref.id, c.buffer[int64(ref.id-first)*c.meta.pageSize:])
		switch {
		case err != nil:
		case p.kind() != boltLeafPage && p.kind() != boltBranchPage:
			err = damagedPage(p.id, "is neither a branch nor a leaf")
		case p.count() == 0 && (p.kind() == boltBranchPage || ref.low != ref.high):
			err = damagedPage(p.id, "is empty")
		default:
			err = c.checkElements(&p, ref)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// page checks the header of page id, which is at the start of head, and marks the page's overflow pages as used.
func (c *pageChecker) page(id uint64, head []byte) (p boltPage, err error) {
	if binary.LittleEndian.Uint64(head) != id {
		return p, damagedPage(id, "has a wrong header")
	}
	overflow := uint64(binary.LittleEndian.Uint32(head[12:]))
	for i := range overflow {
		if err := c.claim(id + 1 + i); err != nil {
			return p, err
		}
	}
	size := c.meta.pageSize
	return boltPage{id: id, offset: int64(id) * size, size: int64(1+overflow) * size, head: head}, nil
}

// read returns n bytes of p, starting at offset at within the page. It reads from the file if p.head is too short.
func (c *pageChecker) read(p *boltPage, at, n int64) ([]byte, error) {
	if at+n > p.size {
		return nil, damagedPage(p.id, "points beyond its end")
	}
	if at+n <= int64(len(p.head)) {
		return p.head[at : at+n], nil
	}
	b := make([]byte, n)
	_, err := c.pages.ReadAt(b, p.offset+at)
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
	// In a valid page, the first key directly follows the last element header. Checking that detects a corrupt count.
	if keySize == 0 || keySize > bbolt.MaxKeySize || e.valueAt+e.valueSize > min(p.size, math.MaxInt32) ||
		i == 0 && keyAt != boltPageHeader+p.count()*boltElementSize {
		return e, damagedPage(p.id, "has an element with an invalid position or size")
	}
	e.key, err = c.read(p, keyAt, keySize)
	return e, err
}

// checkElements checks the entries of a page, and queues the pages that they point to for the next level of the walk.
func (c *pageChecker) checkElements(p *boltPage, ref pageRef) error {
	low, high := ref.limits()
	tree := ref.parent.tree
	var branch *parent
	if p.kind() == boltBranchPage {
		branch = c.beginBranch(ref.parent, p.count())
	} else if tree == keyTree {
		if !bytes.Equal(low, c.nextLeaf) {
			c.checksums.EndRun()
		}
		c.nextLeaf = high
	}
	for i := range p.count() {
		e, err := c.element(p, i)
		order := bytes.Compare(e.key, low)
		switch {
		case err != nil:
		case order < 0 || order == 0 && i > 0 || len(high) > 0 && bytes.Compare(e.key, high) >= 0:
			err = damagedPage(p.id, "has keys out of order")
		case branch != nil:
			if i > 0 {
				c.limitLastChild(e.key)
			}
			err = c.queue(e.child, branch, e.key)
		case tree == rootTree && e.flags == boltBucketFlag:
			err = c.checkBucket(p, e)
		case tree == rootTree || e.flags != 0:
			err = damagedPage(p.id, "has an element of the wrong type")
		case ref.parent.bucket >= 0:
			err = c.passRecord(p, e, ref.parent.bucket)
		}
		if err != nil {
			return err
		}
		low = e.key
	}
	if branch != nil {
		c.limitLastChild(high)
		branch.keys = append(branch.keys, high...)
	}
	return nil
}

// beginBranch prepares to queue the children of a branch page, and returns their parent. It allocates a slice of the
// exact size for each branch page, because one growing slice for a whole level would leave four times its size as
// garbage.
func (c *pageChecker) beginBranch(above *parent, children int64) *parent {
	c.earlier = append(c.earlier, c.children)
	c.children = make([]pageRef, 0, children)
	keys := make([]byte, 0, (children+1)*schema.TombstoneKeyBytes)
	return &parent{keys: keys, tree: above.tree, bucket: above.bucket}
}

// queue marks page id as used, and adds it to the next level of the walk. low is the lower limit of the page's keys.
func (c *pageChecker) queue(id uint64, above *parent, low []byte) error {
	at := len(above.keys)
	above.keys = append(above.keys, low...)
	c.children = append(c.children, pageRef{id: id, parent: above, low: uint32(at), high: uint32(len(above.keys))})
	return c.claim(id)
}

// limitLastChild makes high the exclusive upper limit of the keys of the most recently queued page. It stores only the
// length of high, so high must be the next key that the caller appends to parent.keys.
func (c *pageChecker) limitLastChild(high []byte) {
	c.children[len(c.children)-1].highSize = uint32(len(high))
}

// passRecord adds a record's checksum to the sum of its bucket. If the record is in the key bucket, passRecord also
// passes it to c.record.
func (c *pageChecker) passRecord(p *boltPage, e boltElement, bucket int) error {
	value, err := c.valueOf(p, e)
	if err != nil {
		return err
	}
	crc := checksum.Of(e.key, value)
	c.added[bucket] += crc.Term()
	if c.observe != nil {
		c.observe(record{bucket, e.key, crc})
	}
	if index, found := appliedIndex(bucket, e.key, value); found {
		c.index = index
	}
	if bucket != keyBucket {
		return nil
	}
	if c.keepChecksums {
		position, ok := checksum.PositionOf(e.key)
		c.foreignKey = c.foreignKey || !ok
		c.checksums.Add(position, crc)
	}
	if c.record != nil {
		c.record(e.key, value, p.offset+e.valueAt)
	}
	return nil
}

// valueOf returns the value of a leaf element. The slice is valid only until the next call of valueOf.
func (c *pageChecker) valueOf(p *boltPage, e boltElement) ([]byte, error) {
	if end := e.valueAt + e.valueSize; end <= int64(len(p.head)) {
		return p.head[e.valueAt:end], nil
	}
	c.value = slices.Grow(c.value[:0], int(e.valueSize))[:e.valueSize]
	if _, err := c.pages.ReadAt(c.value, p.offset+e.valueAt); err != nil {
		return nil, fmt.Errorf("page %d: %w", p.id, err)
	}
	return c.value, nil
}

// checkBucket checks an element of the root tree, which describes a bucket. If the element's value points to the
// bucket's root page, checkBucket queues that page. Otherwise the value contains an inline leaf page, which is checked
// at once.
func (c *pageChecker) checkBucket(p *boltPage, e boltElement) error {
	top := &parent{tree: otherTree, bucket: bucketNumber(proto.Bucket(e.key))}
	if top.bucket == keyBucket {
		top.tree = keyTree
	}
	value := &boltPage{id: p.id, offset: p.offset + e.valueAt, size: e.valueSize}
	value.head = p.head[min(e.valueAt, int64(len(p.head))):]
	header, err := c.read(value, 0, boltBucketHeader)
	if err != nil {
		return err
	}
	if top.bucket >= 0 {
		c.buckets[top.bucket] = storedBucket{exists: true, sequence: binary.LittleEndian.Uint64(header[8:])}
	}
	if root := binary.LittleEndian.Uint64(header); root != 0 {
		return c.queue(root, top, nil)
	}
	inline := &boltPage{id: p.id, offset: value.offset + boltBucketHeader, size: value.size - boltBucketHeader}
	inline.head = value.head[min(boltBucketHeader, len(value.head)):]
	if inline.head, err = c.read(inline, 0, max(boltPageHeader, min(inline.size, c.meta.pageSize))); err != nil {
		return err
	}
	if inline.kind() != boltLeafPage || inline.count() == 0 && inline.size != boltPageHeader {
		return damagedPage(p.id, "has an invalid inline bucket")
	}
	return c.checkElements(inline, pageRef{parent: top})
}
