package boltfile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"os"

	"troupe/storeactor/internal/dbfile"
)

// Layout of a bbolt meta page (go.etcd.io/bbolt, internal/common: a 16-byte page header, then the meta record). Both
// numbers are in the machine's byte order, which is little endian wherever etcd runs.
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
func checkHeader(path string) error {
	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if info.Size() == 0 {
		return nil // bbolt makes a new file of an empty one
	}
	meta, valid := newestBoltMeta(f, info.Size())
	if valid == 0 {
		return fmt.Errorf("%w: %s: no valid header page in a file of %d bytes", dbfile.ErrDamaged, path, info.Size())
	}
	if needed := int64(meta.pages) * meta.pageSize; info.Size() < needed {
		return fmt.Errorf("%w: %s: %d bytes long, its header says %d", dbfile.ErrDamaged, path, info.Size(), needed)
	}
	return nil
}

// newestBoltMeta returns the meta page that bbolt will use, and how many of the two are valid.
func newestBoltMeta(f io.ReaderAt, size int64) (newest boltMeta, valid int) {
	try := func(offset int64) {
		meta, ok := readBoltMeta(f, offset)
		if !ok || meta.version != boltVersion || offset != 0 && offset != meta.pageSize ||
			valid > 0 && meta.pageSize != newest.pageSize {
			return
		}
		if valid++; valid == 1 || meta.transaction > newest.transaction {
			newest = meta
		}
	}
	try(0)
	for pageSize := int64(boltPageSizeMin); pageSize <= boltPageSizeMax && pageSize < size; pageSize *= 2 {
		try(pageSize)
	}
	return newest, valid
}

// boltMeta is the content of a meta page.
type boltMeta struct {
	version                            uint32
	pageSize                           int64
	root, freelist, pages, transaction uint64
}

// readBoltMeta reads the meta page at offset, and reports whether there is a valid one.
func readBoltMeta(f io.ReaderAt, offset int64) (boltMeta, bool) {
	var b [boltMetaSize]byte
	if _, err := f.ReadAt(b[:], offset+boltMetaOffset); err != nil {
		return boltMeta{}, false
	}
	le := binary.LittleEndian
	meta := boltMeta{
		version: le.Uint32(b[4:]), pageSize: int64(le.Uint32(b[8:])), root: le.Uint64(b[16:]),
		freelist: le.Uint64(b[32:]), pages: le.Uint64(b[40:]), transaction: le.Uint64(b[48:]),
	}
	sum := fnv.New64a()
	sum.Write(b[:boltChecksumFrom])
	return meta, le.Uint32(b[:]) == boltMagic && sum.Sum64() == le.Uint64(b[boltChecksumFrom:]) &&
		meta.pageSize >= boltPageSizeMin && meta.pageSize <= boltPageSizeMax
}
