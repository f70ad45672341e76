package boltfile

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"unsafe"

	"go.etcd.io/bbolt"

	"troupe/storeactor/internal/dbfile"
)

// bbolt follows a branch page to whatever page it points to. A stale branch page can point to one of its own
// ancestors, and still have a valid header. bbolt's search then overflows the stack, and its scan uses up all memory.
// Go can recover from neither. So reads use the cursor in this file, which detects such a cycle. Before a write, this
// cursor walks the path that bbolt will take.

// tree is the B+tree of one bucket, or of the root that holds the buckets, as of the last commit.
type tree struct {
	// mapped are the pages of the transaction, in bbolt's mapping.
	mapped   []byte
	pageSize uint64
	// root is the top page. It is 0 for a small bucket, whose only page is inline.
	root   uint64
	inline []byte
}

// rootOf returns the root tree of a transaction that has not written yet. The result is valid until the transaction
// commits or ends.
func rootOf(tx *bbolt.Tx) tree {
	info := tx.DB().Info()
	start := *(**byte)(unsafe.Pointer(&info.Data)) // the mapping is not Go's memory, and never moves under a transaction
	return tree{mapped: unsafe.Slice(start, tx.Size()), pageSize: uint64(info.PageSize),
		root: uint64(tx.Cursor().Bucket().Root())}
}

// openBuckets returns the buckets of a transaction, each with its tree. A missing bucket is nil.
func openBuckets(tx *bbolt.Tx) (buckets [bucketCount]*bbolt.Bucket, trees [bucketCount]tree, _ error) {
	root := rootOf(tx)
	for i, name := range dbfile.Buckets {
		value, err := root.get([]byte(name))
		if err != nil {
			return buckets, trees, err
		}
		if len(value) < boltBucketHeader {
			continue
		}
		buckets[i] = tx.Bucket([]byte(name))
		trees[i] = root
		trees[i].root = binary.LittleEndian.Uint64(value)
		trees[i].inline = value[boltBucketHeader:]
	}
	return buckets, trees, nil
}

// mappedPage is a branch or a leaf whose elements lie within its bytes.
type mappedPage struct {
	id     uint64
	bytes  []byte
	count  int
	branch bool
}

func (t *tree) page(id uint64) (p mappedPage, _ error) {
	p = mappedPage{id: id, bytes: t.inline}
	if t.root != 0 {
		if id < 2 || id >= uint64(len(t.mapped))/t.pageSize {
			return p, damagedPage(id, "is outside the file")
		}
		p.bytes = t.mapped[id*t.pageSize:]
		if binary.LittleEndian.Uint64(p.bytes) != id {
			return p, damagedPage(id, "has a wrong header")
		}
	}
	if len(p.bytes) < boltPageHeader {
		return p, fmt.Errorf("%w: an inline bucket is cut off", dbfile.ErrDamaged)
	}
	header := boltPage{head: p.bytes}
	p.count = int(header.count())
	p.branch = header.kind() == boltBranchPage && t.root != 0
	switch {
	case !p.branch && header.kind() != boltLeafPage:
		return p, damagedPage(id, "is neither a branch nor a leaf")
	case p.branch && p.count == 0:
		return p, damagedPage(id, "is empty")
	case boltPageHeader+p.count*boltElementSize > len(p.bytes):
		return p, damagedPage(id, "points beyond its end")
	}
	return p, nil
}

// record returns the key and value of element i of a leaf. The key is nil if the record extends beyond the end of the
// file.
func (p *mappedPage) record(i int) (key, value []byte) {
	e := p.bytes[boltPageHeader+i*boltElementSize:]
	keyAt := uint64(binary.LittleEndian.Uint32(e[4:]))
	valueAt := keyAt + uint64(binary.LittleEndian.Uint32(e[8:]))
	end := valueAt + uint64(binary.LittleEndian.Uint32(e[12:]))
	if end > uint64(len(e)) {
		return nil, nil
	}
	return e[keyAt:valueAt:valueAt], e[valueAt:end:end]
}

// search returns the index of an element. In a leaf, that is the first element at or after key. In a branch, it is
// the element whose child may contain key. search takes the same steps as bbolt does, so that the two agree even on a
// page whose keys are out of order.
func (p *mappedPage) search(key []byte) (int, error) {
	keyField := 4 // a leaf's element begins with flags
	if p.branch {
		keyField = 0
	}
	exact := false
	low, high := 0, p.count
	for low < high {
		middle := (low + high) / 2
		e := p.bytes[boltPageHeader+middle*boltElementSize:]
		keyAt := uint64(binary.LittleEndian.Uint32(e[keyField:]))
		end := keyAt + uint64(binary.LittleEndian.Uint32(e[keyField+4:]))
		if end > uint64(len(e)) {
			return 0, damagedPage(p.id, "points beyond its end")
		}
		if order := bytes.Compare(e[keyAt:end], key); order < 0 {
			low = middle + 1
		} else {
			high = middle
			exact = exact || order == 0
		}
	}
	if p.branch && !exact && low > 0 {
		low--
	}
	return low, nil
}

// get returns the value of a key, or nil. It allocates nothing.
func (t *tree) get(key []byte) ([]byte, error) {
	id := t.root
	for range boltDepthMax {
		p, err := t.page(id)
		if err != nil {
			return nil, err
		}
		i, err := p.search(key)
		if err != nil || i == p.count {
			return nil, err
		}
		if p.branch {
			id = branchChild(p.bytes, i)
			continue
		}
		if found, value := p.record(i); bytes.Equal(found, key) {
			return value, nil
		}
		return nil, nil
	}
	return nil, cycleAt(id)
}

func cycleAt(id uint64) error { return damagedPage(id, "is its own ancestor") }

// cursor reads the records of a tree in order.
type cursor struct {
	tree *tree
	// path has the position in each page from the root down to the leaf.
	path []cursorStep
	// err is the error that has ended the iteration early, if any.
	err error
}

type cursorStep struct {
	mappedPage
	at int
}

// seek returns the first record at or after the key from. It returns a nil key if there is none, or after an error.
func (c *cursor) seek(from []byte) (key, value []byte) {
	c.path = c.path[:0]
	c.err = c.descend(c.tree.root, from)
	return c.current()
}

// next returns the following record.
func (c *cursor) next() (key, value []byte) {
	c.path[len(c.path)-1].at++
	return c.current()
}

// leaf returns the page of the record that was returned last.
func (c *cursor) leaf() uint64 { return c.path[len(c.path)-1].id }

// descend extends the path from the page id down to the leaf that may contain key.
func (c *cursor) descend(id uint64, key []byte) error {
	for {
		for i := range c.path {
			if c.path[i].id == id {
				return cycleAt(id)
			}
		}
		p, err := c.tree.page(id)
		if err != nil {
			return err
		}
		at := 0
		if len(key) > 0 {
			if at, err = p.search(key); err != nil {
				return err
			}
		}
		c.path = append(c.path, cursorStep{p, at})
		if !p.branch {
			return nil
		}
		id = branchChild(p.bytes, at)
	}
}

// current returns the record at the cursor's position. If the position is at the end of a page, it first moves on to
// the next leaf.
func (c *cursor) current() (key, value []byte) {
	for c.err == nil && len(c.path) > 0 {
		switch step := &c.path[len(c.path)-1]; {
		case step.at == step.count:
			c.path = c.path[:len(c.path)-1]
			if len(c.path) > 0 {
				c.path[len(c.path)-1].at++
			}
		case step.branch:
			c.err = c.descend(branchChild(step.bytes, step.at), nil)
		default:
			if key, value = step.record(step.at); key != nil {
				return key, value
			}
			c.err = damagedPage(step.id, "points beyond its end")
		}
	}
	return nil, nil
}
