package boltfile

import (
	"fmt"
	"io"

	"troupe/storeactor/internal/dbfile"
)

// Image implements dbfile.Copyable. The image has the bytes that bbolt's Tx.WriteTo writes, but allows random access.
// Free pages may change between two reads, which is harmless because nothing refers to them.
func (v *view) Image() (*io.SectionReader, error) { return v.imageOn(v.file) }

// imageOn is like Image, but reads the view's database file through the given reader.
func (v *view) imageOn(file io.ReaderAt) (*io.SectionReader, error) {
	if !v.Enter() {
		return nil, dbfile.ErrViewCutOff
	}
	defer v.Leave()
	metas := make(prefixWriter, 0, 2*v.tx.DB().Info().PageSize)
	if _, err := v.tx.WriteTo(&metas); len(metas) < cap(metas) {
		return nil, fmt.Errorf("encode the meta pages: %w", err)
	}
	return v.Guard(image{metas: metas, file: file}, v.tx.Size()), nil
}

// image is the database file with the meta pages of one transaction in place of the current ones.
type image struct {
	metas []byte
	file  io.ReaderAt
}

func (i image) ReadAt(b []byte, offset int64) (int, error) {
	n, err := i.file.ReadAt(b, offset)
	if offset < int64(len(i.metas)) {
		copy(b[:n], i.metas[offset:])
	}
	return n, err
}

// prefixWriter keeps the first bytes that are written to it, up to its capacity, and then returns an error to stop
// the writing.
type prefixWriter []byte

func (w *prefixWriter) Write(b []byte) (int, error) {
	n := min(len(b), cap(*w)-len(*w))
	*w = append(*w, b[:n]...)
	if len(*w) == cap(*w) {
		return n, io.ErrShortWrite
	}
	return n, nil
}
