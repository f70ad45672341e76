package boltfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"

	"go.etcd.io/bbolt"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
)

// ImageWith implements dbfile.Extendable. It returns the bytes of a database file that has the view's commit with
// writes added, without writing to the disk.
//
// bbolt commits the writes to a sparse file in memory. That file has only the pages that the commit reads, and its
// freelist is empty, so all new pages are added after the old end of the file. The result consists of the new meta
// pages, the view's other pages, and the added pages.
func (v *view) ImageWith(writes []proto.BucketWrite) (*io.SectionReader, error) {
	old, err := v.Image()
	if err != nil || len(writes) == 0 {
		return old, err
	}
	sparse, err := memoryFile()
	if err != nil {
		return nil, err
	}
	defer sparse.Close()
	meta, _, err := newestBoltMeta(old, old.Size())
	if err != nil {
		return nil, err
	}
	c := &pageChecker{walk: newWalk(old, meta, nil)}
	if err := errors.Join(c.copyTree(sparse, meta.root, rootTree), writeHeader(sparse, meta)); err != nil {
		return nil, err
	}
	file, err := openDescriptor(sparse, bbolt.Options{NoSync: true, NoFreelistSync: true, Timeout: lockWaitDefault})
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()                             // the file is only in memory
	file.generation.committed = v.manifest.at(meta.transaction + 2) // writeHeader has added 2
	if err := dbfile.Commit(file.Begin, writes...); err != nil {
		return nil, err
	}
	return extendImage(old, file, meta.pageSize)
}

// copyTree copies a page and the pages below it to the same offsets in another file. Of the key bucket it copies only
// the path to the last leaf, because appending records reads no other page.
func (c *pageChecker) copyTree(to io.WriterAt, id uint64, tree treeKind) error {
	if err := c.load(id, id+1); err != nil {
		return err
	}
	p, err := c.page(id, c.buffer)
	if err != nil {
		return err
	}
	content, err := c.read(&p, 0, p.size)
	if err != nil {
		return err
	}
	if _, err := to.WriteAt(content, p.offset); err != nil {
		return err
	}
	below, err := c.subtrees(&p, tree)
	if err != nil {
		return err
	}
	if tree == keyTree && len(below) > 0 {
		below = below[len(below)-1:]
	}
	for _, s := range below {
		if err := c.copyTree(to, s.id, s.tree); err != nil {
			return err
		}
	}
	return nil
}

type subtree struct {
	id   uint64
	tree treeKind
}

// subtrees returns the children of a branch page, or the top pages of the buckets in a leaf.
func (c *pageChecker) subtrees(p *boltPage, tree treeKind) (below []subtree, err error) {
	if p.kind() != boltBranchPage && tree != rootTree {
		return nil, nil
	}
	for i := range p.count() {
		e, err := c.element(p, i)
		if err != nil {
			return nil, err
		}
		s := subtree{e.child, tree}
		if p.kind() != boltBranchPage {
			header, err := c.read(p, e.valueAt, boltBucketHeader)
			if err != nil {
				return nil, err
			}
			s = subtree{binary.LittleEndian.Uint64(header), otherTree}
			if string(e.key) == string(proto.BucketKey) {
				s.tree = keyTree
			}
		}
		if s.id != 0 { // an inline bucket has no page
			below = append(below, s)
		}
	}
	return below, nil
}

// writeHeader appends an empty freelist and writes both meta pages, which raises the transaction number by 2. Without
// a freelist, bbolt would walk the whole tree to build one, and run into the missing pages.
func writeHeader(to io.WriterAt, meta boltMeta) error {
	meta.freelist = meta.pages
	meta.pages++
	list := make([]byte, meta.pageSize)
	binary.LittleEndian.PutUint64(list, meta.freelist)
	binary.LittleEndian.PutUint16(list[8:], boltFreelistPage)
	if _, err := to.WriteAt(list, int64(meta.freelist)*meta.pageSize); err != nil {
		return err
	}
	for range 2 {
		meta.transaction++
		if _, err := to.WriteAt(meta.encode()); err != nil {
			return err
		}
	}
	return nil
}

// extendImage returns old with the meta pages of file, followed by the pages of file that lie beyond the end of old.
func extendImage(old *io.SectionReader, file *File, pageSize int64) (*io.SectionReader, error) {
	v, err := file.View()
	if err != nil {
		return nil, err
	}
	defer v.Release()
	committed, err := v.(dbfile.Copyable).Image()
	if err != nil {
		return nil, err
	}
	metas, tail := make([]byte, 2*pageSize), make([]byte, committed.Size()-old.Size())
	if _, err := committed.ReadAt(metas, 0); err != nil {
		return nil, err
	}
	if _, err := committed.ReadAt(tail, old.Size()); err != nil {
		return nil, err
	}
	return io.NewSectionReader(image{metas: metas, file: joined{old, bytes.NewReader(tail)}}, 0, committed.Size()), nil
}

// joined is one reader followed by another.
type joined struct {
	head *io.SectionReader
	tail io.ReaderAt
}

func (j joined) ReadAt(b []byte, offset int64) (n int, err error) {
	if inHead := min(int64(len(b)), j.head.Size()-offset); inHead > 0 {
		if n, err = j.head.ReadAt(b[:inHead], offset); err != nil || n == len(b) {
			return n, err
		}
	}
	more, err := j.tail.ReadAt(b[n:], offset+int64(n)-j.head.Size())
	return n + more, err
}
