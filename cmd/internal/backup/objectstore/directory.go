package objectstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
)

// listBatch is the number of directory entries held in memory.
const listBatch = 1024

// directory is a Store with one file per object. Several processes may share it.
type directory struct {
	top string
	// link is os.Link, except in tests.
	link func(from, to string) error
	// swept is when this process last looked for abandoned temporary files, in Unix seconds.
	swept atomic.Int64
	// readable is true if all users may read the files that this process creates. See CreateReadable.
	readable bool
}

func newDirectory(top string) *directory { return &directory{top: top, link: os.Link} }

func (d *directory) String() string { return d.top }

func (d *directory) path(name string) string { return filepath.Join(d.top, name) }

func (d *directory) Read(ctx context.Context, name string, limit int64) ([]byte, error) {
	if err := errors.Join(checkName(name), ctx.Err()); err != nil {
		return nil, err
	}
	// Without O_NONBLOCK, opening a named pipe would wait for a writer.
	f, err := os.OpenFile(d.path(name), os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s: %w", d.path(name), ErrNotFound)
	} else if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s: %w", f.Name(), ErrNotFound)
	}
	data := make([]byte, max(0, min(limit, info.Size())))
	if _, err := io.ReadFull(f, data); err != nil {
		return nil, fmt.Errorf("reading %s: %w", f.Name(), err)
	}
	return data, nil
}

// List implements Store. It reads all names in the directory, but calls stat only for names inside the range.
func (d *directory) List(ctx context.Context, r Range, visit func(Item)) error {
	if err := checkName(r.Dir); r.Dir != "" && err != nil {
		return err
	}
	err := listDir(ctx, d.path(r.Dir), r, visit)
	if errors.Is(err, io.EOF) || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func listDir(ctx context.Context, dir string, r Range, visit func(Item)) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	f, err := os.OpenFile(dir, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	for ctx.Err() == nil {
		entries, err := f.ReadDir(listBatch)
		if err != nil {
			return err
		}
		for _, entry := range entries {
			if !r.Contains(entry.Name()) || strings.HasPrefix(entry.Name(), temporaryPrefix) {
				continue
			}
			if err := visitEntry(dir, entry, visit); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

// visitEntry calls visit for a directory or a regular file, following symbolic links. It skips special files, and
// entries that were deleted after the listing.
func visitEntry(dir string, entry fs.DirEntry, visit func(Item)) error {
	if entry.IsDir() { // a directory needs no stat
		visit(Item{Name: entry.Name(), Dir: true})
		return nil
	}
	switch info, err := os.Stat(filepath.Join(dir, entry.Name())); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return err
	case info.IsDir():
		visit(Item{Name: entry.Name(), Dir: true})
	case info.Mode().IsRegular():
		visit(Item{Name: entry.Name(), Bytes: info.Size()})
	}
	return nil
}

// Delete implements Store. It does not sync, because an object that reappears after a power failure can simply be
// deleted again.
func (d *directory) Delete(ctx context.Context, name string) error {
	if err := errors.Join(checkName(name), ctx.Err()); err != nil {
		return err
	}
	err := os.Remove(d.path(name))
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTEMPTY) {
		return err
	}
	for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
		if err := syscall.Rmdir(d.path(dir)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	return nil
}
