package boltfile

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"os"

	"troupe/storeactor/internal/dbfile"
)

// Layout of a bbolt meta page (go.etcd.io/bbolt, internal/common: a 16-byte page header, then the meta record). Both
// numbers are in the machine's byte order, and bigendian.go allows only little-endian machines.
const (
	boltMetaOffset   = 16
	boltMetaSize     = 64
	boltMagic        = 0xED0CDAED
	boltPageSizeMin  = 1 << 10
	boltPageSizeMax  = 1 << 24
	boltChecksumFrom = 56
)

// checkHeader refuses a file that is shorter than its own header says. Without it bbolt would map the missing part
// and the process would die of a bus error at the first page that is not there, without a word about the file.
// It returns the page size, or 0 if the file is missing or empty, in which case bbolt makes a new one.
func checkHeader(path string) (pageSize int64, err error) {
	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil || info.Size() == 0 {
		return 0, err
	}
	meta, valid, err := newestBoltMeta(f, info.Size())
	if err != nil {
		return 0, err
	}
	if valid == 0 {
		return 0, fmt.Errorf("%w: %s: no valid header page in a file of %d bytes", dbfile.ErrDamaged, path, info.Size())
	}
	if needed := int64(meta.pages) * meta.pageSize; info.Size() < needed {
		return 0, fmt.Errorf("%w: %s: %d bytes long, its header says %d", dbfile.ErrDamaged, path, info.Size(), needed)
	}
	return meta.pageSize, nil
}

// newestBoltMeta returns the meta page that bbolt will use, and how many of the two are valid. If a read fails, the
// page that it returns with the error may be the older one.
func newestBoltMeta(f io.ReaderAt, size int64) (newest boltMeta, valid int, err error) {
	try := func(offset int64) {
		if valid > 0 && offset != newest.pageSize {
			return
		}
		meta, ok, readErr := readBoltMeta(f, offset)
		err = cmp.Or(err, readErr)
		if !ok || meta.version != boltVersion || offset != 0 && offset != meta.pageSize {
			return
		}
		if valid++; valid == 1 || meta.transaction > newest.transaction {
			newest = meta
		}
	}
	try(0)
	for pageSize := int64(boltPageSizeMin); pageSize <= boltPageSizeMax && pageSize < size && valid < 2; pageSize *= 2 {
		try(pageSize)
	}
	return newest, valid, err
}

// olderBoltMeta returns the meta page that is not the newest.
func olderBoltMeta(f io.ReaderAt, newest *boltMeta) (_ boltMeta, valid bool, err error) {
	for _, offset := range [...]int64{0, newest.pageSize} {
		meta, valid, err := readBoltMeta(f, offset)
		if err != nil {
			return boltMeta{}, false, err
		}
		if valid && meta.transaction < newest.transaction && meta.pageSize == newest.pageSize && meta.pages <= newest.pages {
			return meta, true, nil
		}
	}
	return boltMeta{}, false, nil
}

// boltMeta is the content of a meta page.
type boltMeta struct {
	version                            uint32
	pageSize                           int64
	root, freelist, pages, transaction uint64
	record                             [boltMetaSize]byte // as read
	// sealHoldsIn is the last transaction that has changed no record under a valid seal. It is stored as the root bucket's
	// sequence number, which bbolt carries from commit to commit, but leaves out of a copy.
	sealHoldsIn uint64
}

// readBoltMeta reads the meta page at offset, and reports whether there is a valid one.
func readBoltMeta(f io.ReaderAt, offset int64) (_ boltMeta, valid bool, err error) {
	var b [boltMetaSize]byte
	_, err = diskReader{f}.ReadAt(b[:], offset+boltMetaOffset)
	if errors.Is(err, dbfile.ErrDamaged) { // the file ends before it
		return boltMeta{}, false, nil
	} else if err != nil {
		return boltMeta{}, false, err
	}
	le := binary.LittleEndian
	meta := boltMeta{
		version: le.Uint32(b[4:]), pageSize: int64(le.Uint32(b[8:])), root: le.Uint64(b[16:]),
		freelist: le.Uint64(b[32:]), pages: le.Uint64(b[40:]), transaction: le.Uint64(b[48:]), record: b,
		sealHoldsIn: le.Uint64(b[24:]),
	}
	return meta, le.Uint32(b[:]) == boltMagic && metaChecksum(b[:]) == le.Uint64(b[boltChecksumFrom:]) &&
		meta.pageSize >= boltPageSizeMin && meta.pageSize <= boltPageSizeMax, nil
}

func metaChecksum(record []byte) uint64 {
	sum := fnv.New64a()
	sum.Write(record[:boltChecksumFrom])
	return sum.Sum64()
}

// encode returns the meta page for m's freelist, pages and transaction, and its place: commits alternate between the
// first two pages.
func (m *boltMeta) encode() (page []byte, offset int64) {
	le, id := binary.LittleEndian, m.transaction%2
	page = make([]byte, m.pageSize)
	le.PutUint64(page, id)
	le.PutUint16(page[8:], boltMetaPage)
	record := page[boltMetaOffset:]
	copy(record, m.record[:])
	le.PutUint64(record[24:], m.sealHoldsIn)
	le.PutUint64(record[32:], m.freelist)
	le.PutUint64(record[40:], m.pages)
	le.PutUint64(record[48:], m.transaction)
	le.PutUint64(record[boltChecksumFrom:], metaChecksum(record))
	return page, int64(id) * m.pageSize
}
