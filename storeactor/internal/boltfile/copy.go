package boltfile

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"go.etcd.io/bbolt"

	"troupe/actors"
	"troupe/storeactor/internal/dbfile"
)

// Temporary files have etcd's prefixes, so that either server removes them after a crash.
const (
	copyPattern    = "db.tmp.*"
	scratchPattern = "tmp.snapshot.*"
)

// generation is one of the successive databases under the path of a File. Once replaced, it is closed with its last
// view.
type generation struct {
	db       *bbolt.DB
	file     *os.File // owned by db
	pageSize int64
	// mapping is the address of the file when the last transaction began.
	mapping atomic.Uintptr
	// writeLocked says that bbolt has kept its write lock after a panic, so that closing db would wait for ever.
	writeLocked atomic.Bool
	// committed describes the last commit, and is nil if the database is only inspected. committing describes the one
	// under way, which a new view may see before it is complete. Both change under the lock of the file.
	committed, committing *manifest

	mu    sync.Mutex
	views int
	// retired, once set, runs when no view is left.
	retired func()
}

func newGeneration(db *bbolt.DB, file *os.File, committed *manifest) *generation {
	g := &generation{db: db, file: file, pageSize: int64(db.Info().PageSize), committed: committed}
	g.mapping.Store(db.Info().Data)
	return g
}

// enter counts a view. It is called under the lock of the file.
func (g *generation) enter() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.views++
}

// leave counts a view that was released.
func (g *generation) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.views--
	g.end()
}

// retire closes the database as soon as no view is left, as a task of the owner: unmapping a large mapping takes
// milliseconds, and the last view may be released in an actor's turn.
func (g *generation) retire(r *reclaimer) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.retired = func() { r.releaseLater(g.file, g.db.Close) }
	g.end()
}

func (g *generation) end() {
	if g.views == 0 && g.retired != nil {
		g.retired()
		g.retired = nil
	}
}

// replacement is a second database in the same directory. It implements dbfile.FileCopy.
type replacement struct {
	*File // the copy
	of    *File
}

// Copy implements dbfile.File.
func (f *File) Copy() (dbfile.FileCopy, error) {
	temporary, err := f.createBeside(copyPattern)
	if err != nil {
		return nil, describeWriteError(err)
	}
	path := temporary.Name()
	if err := temporary.Close(); err != nil {
		return nil, errors.Join(err, os.Remove(path))
	}
	options := f.options
	options.NoSync = true // until Become; Flush does it in between
	options.AddressBytes = f.address
	copied, err := openUnchecked(path, options, emptyManifest(), 0)
	if err != nil {
		return nil, errors.Join(describeWriteError(err), os.Remove(path))
	}
	copied.generation.db.NoGrowSync = !options.Locked // bbolt locks new pages only when it syncs the growth
	return &replacement{File: copied, of: f}, nil
}

// Flush implements dbfile.FileCopy.
func (c *replacement) Flush() error {
	if c.of.options.NoSync {
		return nil
	}
	return describeWriteError(c.generation.db.Sync())
}

// Discard implements dbfile.FileCopy.
func (c *replacement) Discard() error {
	return errors.Join(os.Remove(c.path), c.of.reclaimer.release(c.generation.file, c.Close))
}

// Become implements dbfile.FileCopy. The copy has sealed whatever was read from the original, so their sums must agree.
func (c *replacement) Become() (renamed bool, err error) {
	if c.lastManifest().sums != c.of.lastManifest().sums {
		// Each record of the key bucket was checked when it was read.
		return false, cmp.Or(c.of.checkSmallBuckets(), errors.New("the copy does not hold the same records"))
	}
	return c.rename()
}

// rename is atomic, so a crash leaves either the old database or the new one.
func (c *replacement) rename() (renamed bool, err error) {
	if err := errors.Join(c.of.atCopyStep(dbfile.CopyBeforeSync), c.Flush()); err != nil {
		return false, err
	}
	if err := c.of.atCopyStep(dbfile.CopyBeforeRename); err != nil {
		return false, err
	}
	if err := c.of.checkPlace(); err != nil {
		return false, err
	}
	c.of.replaceSteps.Add(1)
	defer c.of.replaceSteps.Add(1)
	if err := os.Rename(c.path, c.of.path); err != nil {
		return false, err
	}
	if err := c.of.atCopyStep(dbfile.CopyAfterRename); err != nil {
		return true, err
	}
	if err := syncDirectory(filepath.Dir(c.of.path)); err != nil {
		return true, fmt.Errorf("sync the directory of %s: %w", c.of.path, err)
	}
	if err := c.of.atCopyStep(dbfile.CopyAfterSync); err != nil {
		return true, err
	}
	c.of.replace(c.File)
	return true, nil
}

// replace switches to the database of a copy. The copy must not be used afterwards.
func (f *File) replace(copied *File) {
	db := copied.generation.db
	db.NoSync, db.NoGrowSync = f.options.NoSync, false
	f.txs.Lock()
	defer f.txs.Unlock()
	if f.txs.Closed { // the process is ending; the next one finds the copy
		_ = copied.Close()
		return
	}
	actors.Must(!f.txs.Writing && copied.OpenViews() == 0, "file %s replaced in the middle of something", f.path)
	old := f.generation
	f.generation, f.address, f.loaded = copied.generation, copied.address, copied.loaded
	f.sizes.Store(copied.sizes.Load())
	old.retire(&f.reclaimer)
}

func (f *File) atCopyStep(step dbfile.CopyStep) error {
	if f.options.AtCopyStep == nil {
		return nil
	}
	return f.options.AtCopyStep(step)
}

// Scratch implements dbfile.File.
func (f *File) Scratch() (dbfile.Scratch, error) {
	file, err := f.createUnlinked()
	if err != nil {
		return nil, err
	}
	return &scratch{file: file, of: f}, nil
}

func (f *File) createUnlinked() (*os.File, error) {
	file, err := f.createBeside(scratchPattern)
	if err != nil {
		return nil, describeWriteError(err)
	}
	if err := os.Remove(file.Name()); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// scratch is an unlinked file. It implements dbfile.Scratch.
type scratch struct {
	file *os.File
	of   *File
}

// ReadAt implements dbfile.Scratch.
func (s *scratch) ReadAt(b []byte, offset int64) (int, error) { return s.file.ReadAt(b, offset) }

// Fd returns the descriptor, so that the contents can be inspected.
func (s *scratch) Fd() uintptr { return s.file.Fd() }

// Close implements dbfile.Scratch.
func (s *scratch) Close() error { return s.of.reclaimer.release(s.file, s.file.Close) }

// Flush implements dbfile.Scratch.
func (s *scratch) Flush() error {
	if s.of.options.NoSync {
		return nil
	}
	return syncData(s.file)
}

// Write implements dbfile.Scratch.
func (s *scratch) Write(b []byte) (int, error) {
	n, err := s.file.Write(b)
	return n, describeWriteError(err)
}

// describeWriteError adds dbfile.ErrDiskFull to an error after which the write may be retried. A failed sync never
// qualifies, because the disk's contents are then unknown.
func describeWriteError(err error) error {
	if err == nil {
		return nil
	}
	for _, full := range []syscall.Errno{syscall.ENOSPC, syscall.EDQUOT} {
		var at *os.PathError
		written := errors.As(err, &at) && at.Op != "sync" && errors.Is(err, full)
		// bbolt passes the error of making the file longer on as text.
		resized := strings.HasPrefix(err.Error(), "file resize error: ") && strings.HasSuffix(err.Error(), full.Error())
		if written || resized {
			return fmt.Errorf("%w: %w", dbfile.ErrDiskFull, err)
		}
	}
	return withIOError(err)
}
