package boltfile

import (
	"io"
	"os"
	"unsafe"

	"troupe/storeactor/internal/dbfile"
)

// directAlignment is the alignment of the offsets, lengths and buffers of reads that bypass the page cache. It suits
// common disks. On other disks those reads fail, and the scrub (the periodic check of the whole database) reads through
// the cache instead.
const directAlignment = 4096

// openDirect opens the view's file for reads that bypass the page cache.
func (v *view) openDirect() (*os.File, error) {
	if !v.Enter() {
		return nil, dbfile.ErrViewCutOff
	}
	defer v.Leave()
	return reopenDirect(v.file, v.of.options)
}

// alignedReader widens each read to whole blocks of directAlignment bytes. It is not safe for concurrent use.
type alignedReader struct {
	from   io.ReaderAt
	buffer []byte
}

func (r *alignedReader) ReadAt(b []byte, offset int64) (int, error) {
	skip := int(offset % directAlignment)
	size := (skip + len(b) + directAlignment - 1) / directAlignment * directAlignment
	if len(r.buffer) < size {
		r.buffer = make([]byte, size+directAlignment)
		r.buffer = r.buffer[-uintptr(unsafe.Pointer(&r.buffer[0]))%directAlignment:]
	}
	read, err := r.from.ReadAt(r.buffer[:size], offset-int64(skip))
	n := copy(b, r.buffer[skip:max(read, skip)])
	if n == len(b) {
		return n, nil
	}
	return n, err
}
