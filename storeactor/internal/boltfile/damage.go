package boltfile

import (
	"errors"
	"fmt"
	"io"
	"runtime/debug"
	"sync/atomic"
	"syscall"

	"go.etcd.io/bbolt"

	"troupe/storeactor/internal/dbfile"
)

var _ dbfile.Checksummed = (*File)(nil)

// damageLatch keeps the first damage found in an open database.
type damageLatch struct {
	first  atomic.Pointer[error]
	notify atomic.Pointer[func(error)]
}

// Damage implements dbfile.Checksummed.
func (f *File) Damage() error {
	if first := f.damage.first.Load(); first != nil {
		return *first
	}
	return nil
}

// OnDamage implements dbfile.Checksummed.
func (f *File) OnDamage(found func(error)) { f.damage.notify.Store(&found) }

// noteDamage passes an error on. If that is damage, the database fails from now on.
func (f *File) noteDamage(err error) error {
	if !errors.Is(err, dbfile.ErrDamaged) && !errors.Is(err, dbfile.ErrUnreadable) {
		return err
	}
	if f.damage.first.CompareAndSwap(nil, new(dbfile.WithFinding(f.path, fmt.Errorf("%s: %w", f.path, err)))) {
		if notify := f.damage.notify.Load(); notify != nil {
			(*notify)(f.Damage())
		}
	}
	return f.Damage()
}

// guard runs code that touches the mapped pages, and notes the damage that it finds.
func (f *File) guard(access func() error) error {
	if err := f.Damage(); err != nil {
		return err
	}
	return f.noteDamage(catchFaults(access))
}

// catchFaults turns bbolt's reactions to a bad page into an error. It panics on a wrong header, follows wrong offsets
// out of the mapping, and gets SIGBUS for a bad sector or a truncated file.
func catchFaults(access func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if reason := recover(); reason != nil {
			err = fmt.Errorf("%w: a page cannot be read: %v", dbfile.ErrDamaged, reason)
		}
	}()
	return access()
}

// begin opens a transaction. Without a valid meta page bbolt would panic while it holds its locks, after which the
// database could not even be closed.
func (g *generation) begin(writable bool) (*bbolt.Tx, error) {
	// A commit may be writing the first page, and the next one the second.
	for _, offset := range [...]int64{0, g.pageSize, 0} {
		if _, valid := readBoltMeta(g.file, offset); valid {
			if _, err := (diskReader{g.file}).ReadAt(make([]byte, 1), 2*g.pageSize-1); err != nil {
				return nil, err
			}
			return g.db.Begin(writable)
		}
	}
	return nil, fmt.Errorf("%w: no valid header page", dbfile.ErrDamaged)
}

// diskReader reads bytes that must exist, and reports those that the disk cannot deliver as damage.
type diskReader struct{ from io.ReaderAt }

func (r diskReader) ReadAt(b []byte, offset int64) (int, error) {
	n, err := r.from.ReadAt(b, offset)
	switch {
	case n == len(b):
		return n, nil
	case errors.Is(err, dbfile.ErrDamaged):
	case errors.Is(err, io.EOF):
		err = fmt.Errorf("%w: it ends before byte %d", dbfile.ErrDamaged, offset+int64(len(b)))
	case errors.Is(err, syscall.EIO), errors.Is(err, syscall.EBADMSG):
		err = fmt.Errorf("%w: %w", dbfile.ErrDamaged, err)
	}
	return n, err
}
