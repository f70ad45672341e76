package backend

import (
	"cmp"
	"errors"
	"io"
	"os"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/dbread"
)

// Snapshot is the whole database as of one commit, in the format that etcd and its tools open. It is backed by a read
// transaction unless the backend has copied it to an unlinked file. The caller must close it.
type Snapshot struct {
	size    int64
	info    dbread.SnapshotInfo // set for a peer only
	onClose func()
	checked io.ReaderAt
	read    atomic.Int64 // bytes read so far
	closed  atomic.Bool
	// extended says that the source holds later writes than the view.
	extended   bool
	holdsSpace atomic.Bool

	mu      sync.RWMutex // held for reading during a read
	source  io.ReaderAt  // the image of view, or scratch
	view    dbfile.FileView
	scratch dbfile.Scratch
	err     error // why reads fail
}

// newSnapshot takes over a view and its image.
func newSnapshot(view dbfile.FileView, image *io.SectionReader, onClose func()) *Snapshot {
	s := &Snapshot{size: image.Size(), source: image, view: view, onClose: onClose}
	s.checked = (*uncheckedSnapshot)(s)
	if checker, ok := view.(dbfile.CopyChecker); ok {
		s.checked = checker.Checked(s.checked, s.size)
	}
	return s
}

// Size returns the length in bytes.
func (s *Snapshot) Size() int64 { return s.size }

// HoldsSpace reports whether closing a streamed snapshot would give the database or the disk some space back.
func (s *Snapshot) HoldsSpace() bool { return s.holdsSpace.Load() }

// ReadAt implements io.ReaderAt. If the database is damaged, it fails before it has returned the last byte.
func (s *Snapshot) ReadAt(b []byte, offset int64) (int, error) {
	n, err := s.checked.ReadAt(b, offset)
	s.read.Add(int64(n))
	return n, err
}

// uncheckedSnapshot reads from whichever source a snapshot has at the moment.
type uncheckedSnapshot Snapshot

func (s *uncheckedSnapshot) ReadAt(b []byte, offset int64) (int, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.err != nil {
		return 0, s.err
	}
	return s.source.ReadAt(b, offset)
}

// Close releases the transaction or the disk space. It may be called more than once, and during a read.
func (s *Snapshot) Close() error {
	if s.closed.Swap(true) {
		return nil
	}
	defer s.onClose()
	return s.fail(os.ErrClosed)
}

// fail releases the source. Later reads return the first reason.
func (s *Snapshot) fail(reason error) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.view != nil {
		s.view.Release()
	}
	if s.scratch != nil {
		err = s.scratch.Close()
	}
	s.source, s.view, s.scratch, s.err = nil, nil, nil, cmp.Or(s.err, reason)
	return err
}

// switchTo replaces the transaction with a complete copy, which the snapshot then owns.
func (s *Snapshot) switchTo(copied dbfile.Scratch) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return errors.Join(s.err, copied.Close())
	}
	s.view.Release()
	s.source, s.view, s.scratch = copied, nil, copied
	return nil
}

// Inspect runs the checks of InspectDatabase on the snapshot. It must not run concurrently with Close.
func (s *Snapshot) Inspect() (dbread.DatabaseInfo, error) {
	if s.extended {
		return dbread.DatabaseInfo{}, dbfile.ErrDiskFull
	}
	s.mu.RLock()
	f, ok := s.scratch.(interface{ Fd() uintptr })
	view, err := s.view, s.err
	held := view != nil && view.Retain() // a copy may replace it meanwhile
	s.mu.RUnlock()
	if held {
		defer view.Release()
		return dbread.InspectView(view)
	}
	if err != nil {
		return dbread.DatabaseInfo{}, err
	}
	if !ok {
		return dbread.DatabaseInfo{}, errors.New("the snapshot is not a bbolt file")
	}
	fd, err := unix.FcntlInt(f.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return dbread.DatabaseInfo{}, err
	}
	return dbread.InspectDatabase(os.NewFile(uintptr(fd), "snapshot"), "")
}
