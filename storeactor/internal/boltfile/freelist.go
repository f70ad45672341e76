package boltfile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"

	"troupe/storeactor/internal/dbfile"
)

const (
	// freelistFileBytesMin is the size of the smallest database whose freelist is stored at a start. bbolt walks a
	// smaller database in less time than the syncs for storing the list take.
	freelistFileBytesMin = 16 << 20
	// boltLongFreelist is the element count in the header of a long freelist page. The real count is then stored in the
	// page's first element.
	boltLongFreelist = math.MaxUint16
)

// checkFreelist checks that the stored list of free pages, if any, contains no page that is in use.
func (c *pageChecker) checkFreelist() error {
	id := c.meta.freelist
	if id == boltNoFreelist {
		return nil
	}
	if err := c.claim(id); err != nil {
		return err
	}
	if err := c.load(id, id+1); err != nil {
		return err
	}
	p, err := c.page(id, c.buffer)
	if err != nil {
		return err
	}
	if p.kind() != boltFreelistPage {
		return damagedPage(id, "is not a freelist")
	}
	at, count := int64(boltPageHeader), uint64(p.count())
	if count == boltLongFreelist {
		at, count = at+8, binary.LittleEndian.Uint64(p.head[at:])
	}
	if count > c.meta.pages {
		return damagedPage(id, "points beyond its end")
	}
	list, err := c.read(&p, at, 8*int64(count))
	if err != nil {
		return err
	}
	c.listed = make([]uint64, len(c.used))
	for ; len(list) > 0; list = list[8:] {
		free := binary.LittleEndian.Uint64(list)
		if err := c.claim(free); err != nil {
			return err
		}
		c.listed[free/64] |= 1 << (free % 64)
	}
	return nil
}

func (w *walk) worthStoringFreelist() bool {
	return w.meta.freelist == boltNoFreelist && int64(w.meta.pages)*w.meta.pageSize >= freelistFileBytesMin
}

// storeFreelist commits a freelist with the pages that w, the finished check of the file, did not reach from the root.
// Without a stored freelist, bbolt walks the whole file again when it opens the file: in key order, without read-ahead,
// and with a map entry for every page. bbolt's next commit drops the list, as it does with a list that an offline tool
// has left.
//
// The commit works like bbolt's own, so a crash leaves either the old transaction or the new one. The list is written
// to unused pages, and the other meta page is written only after those are synced. On a full disk, storeFreelist
// gives up without an error, and bbolt walks the file.
func (w *walk) storeFreelist(path string, options Options) (err error) {
	f, err := w.openForWriting(path, options)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	next := w.meta
	list, first := w.encodeFreelist()
	next.freelist, next.pages = first, max(next.pages, first+uint64(int64(len(list))/next.pageSize))
	next.transaction++
	meta, metaOffset := next.encode()
	err = writeSynced(f, list, int64(first)*next.pageSize, options)
	if err == nil {
		err = writeSynced(f, meta, metaOffset, options)
	}
	if errors.Is(err, dbfile.ErrDiskFull) {
		return nil
	}
	if err == nil {
		w.meta = next
	}
	return err
}

func writeSynced(f *os.File, b []byte, offset int64, options Options) error {
	if _, err := f.WriteAt(b, offset); err != nil || options.NoSync {
		return describeWriteError(err)
	}
	if err := syncData(f); err != nil {
		return &os.PathError{Op: "sync", Path: f.Name(), Err: err}
	}
	return nil
}

// openForWriting opens the file that w has walked again, this time for writing.
func (w *walk) openForWriting(path string, options Options) (*os.File, error) {
	f, err := options.openFile()(path, os.O_RDWR, fileMode)
	if err != nil {
		return nil, err
	}
	if err := w.checkNotReplaced(path); err != nil { // check after the open, so that the result holds for f
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// checkNotReplaced returns an error unless path still refers to the file that w has checked, and whose lock this
// process holds. A running member releases its lock on the old file when it renames a new database over it. The
// freelist from this walk would destroy that new database.
func (w *walk) checkNotReplaced(path string) error {
	walked, walkedErr := w.file.Stat()
	named, namedErr := os.Stat(path)
	if err := errors.Join(walkedErr, namedErr); err != nil || os.SameFile(walked, named) {
		return err
	}
	return fmt.Errorf("%w, which has just replaced it (is another member running on this data directory?)",
		dbfile.ErrLocked)
}

// encodeFreelist returns the encoded freelist and the ID of the page at which to write it. That is the first of
// enough consecutive free pages, or else the end of the database.
func (w *walk) encodeFreelist() (list []byte, first uint64) {
	var free int64
	for id := uint64(2); id < w.meta.pages; id++ {
		if w.isFree(id) {
			free++
		}
	}
	pages := uint64((boltPageHeader + 8*(1+free) + w.meta.pageSize - 1) / w.meta.pageSize)
	first = 2
	for id := first; id < first+pages && id < w.meta.pages; id++ {
		if !w.isFree(id) {
			first = id + 1
		}
	}
	count := uint64(free) - min(pages, w.meta.pages-first)
	le := binary.LittleEndian
	list = le.AppendUint64(make([]byte, 0, int64(pages)*w.meta.pageSize), first)
	list = le.AppendUint16(list, boltFreelistPage)
	list = le.AppendUint16(list, uint16(min(count, boltLongFreelist)))
	list = le.AppendUint32(list, uint32(pages-1))
	if count >= boltLongFreelist {
		list = le.AppendUint64(list, count)
	}
	for id := uint64(2); id < w.meta.pages; id++ {
		if w.isFree(id) && (id < first || id >= first+pages) {
			list = le.AppendUint64(list, id)
		}
	}
	return list[:cap(list)], first
}
