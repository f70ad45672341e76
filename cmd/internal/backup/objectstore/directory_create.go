package objectstore

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

const (
	// temporaryPrefix begins the names of unfinished objects. They all lie in the top directory, which is small, so
	// that finding them is cheap and they never keep another directory from being removed.
	temporaryPrefix = ".troupe-part-"
	// abandonedAge is when a temporary file is removed. A writer that was only slow starts again.
	abandonedAge = time.Hour
	// syncBytes bounds the unsynced data, which would otherwise delay the fsync of a WAL on the same disk.
	syncBytes = 8 << 20
	// createAttemptsMax bounds the races that one Create may lose against others that remove files and directories.
	createAttemptsMax = 50
)

// noLinks are the errors of file systems without hard links.
var noLinks = []error{errors.ErrUnsupported, fs.ErrPermission, syscall.EINVAL, syscall.EMLINK}

func (d *directory) Create(ctx context.Context, name string, data []byte) error {
	if err := errors.Join(checkName(name), ctx.Err()); err != nil {
		return err
	}
	for attempt := 1; ; attempt++ {
		err := d.create(ctx, name, data)
		if err == nil {
			return d.syncParents(name)
		}
		// Another writer removed the temporary file, or Delete a directory, possibly in the middle of MkdirAll.
		raced := errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrExist) || errors.Is(err, syscall.ESTALE)
		if !raced || attempt == createAttemptsMax {
			return err
		}
		if err := pause(ctx, time.Duration(attempt)*2*time.Millisecond); err != nil {
			return err
		}
	}
}

func (d *directory) create(ctx context.Context, name string, data []byte) error {
	target := d.path(name)
	if err := checkFree(target); err != nil {
		return err
	}
	if err := makeSyncedDir(d.top); err != nil {
		return err
	}
	prefix := fmt.Sprintf("%s%.8x-", temporaryPrefix, sha256.Sum256([]byte(name)))
	f, err := os.CreateTemp(d.top, prefix)
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(f.Name()) }() // else a sweep removes it
	d.sweep(f)
	if err := errors.Join(writeSynced(ctx, f, data), f.Close()); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(target), 0o700); err != nil {
		return err
	}
	err = d.link(f.Name(), target)
	switch {
	case err == nil || sameFile(f.Name(), target): // NFS reports an error if it had to repeat the request
		return nil
	case errors.Is(err, fs.ErrExist):
		return fmt.Errorf("%s: %w", target, ErrExists)
	case slices.ContainsFunc(noLinks, func(e error) bool { return errors.Is(err, e) }):
		return d.renameExclusively(f.Name(), prefix, target)
	}
	return err
}

// renameExclusively stands in for link. It needs no lock, which a killed process could leave behind: it removes the
// temporary files of all other writers of the name, and only then checks that the name is free. Of two writers at least
// one sees the other's file. Either it removes that file, and the other's rename fails, or it finds the name taken.
func (d *directory) renameExclusively(temporary, prefix, target string) error {
	entries, err := os.ReadDir(d.top)
	if err != nil {
		return err
	}
	if _, err := os.Lstat(temporary); err != nil {
		return err // a writer that has lost leaves the winner's file alone
	}
	for _, entry := range entries {
		if competitor := d.path(entry.Name()); strings.HasPrefix(entry.Name(), prefix) && competitor != temporary {
			if err := os.Remove(competitor); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	if err := checkFree(target); err != nil {
		return err
	}
	return os.Rename(temporary, target)
}

// sweep removes abandoned temporary files, once in abandonedAge. It measures their age against a new file, because a
// file server's clock may differ from ours. What fails is tried again the next time.
func (d *directory) sweep(fresh *os.File) {
	now := time.Now()
	if now.Sub(time.Unix(d.swept.Load(), 0)).Abs() < abandonedAge {
		return
	}
	d.swept.Store(now.Unix())
	reference, err := fresh.Stat()
	if err != nil {
		return
	}
	entries, _ := os.ReadDir(d.top)
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), temporaryPrefix) {
			continue
		}
		if info, err := entry.Info(); err == nil && reference.ModTime().Sub(info.ModTime()) > abandonedAge {
			_ = os.Remove(d.path(entry.Name()))
		}
	}
}

// syncParents syncs every directory from the object's up to the top, since a process that has just made one of them
// may not have synced it yet.
func (d *directory) syncParents(name string) error {
	for name != "." {
		name = path.Dir(name)
		if err := syncDir(d.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) { // deleted already
			return err
		}
	}
	return nil
}

func checkFree(target string) error {
	_, err := os.Lstat(target)
	if err == nil {
		return fmt.Errorf("%s: %w", target, ErrExists)
	} else if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func sameFile(a, b string) bool {
	infoA, errA := os.Lstat(a)
	infoB, errB := os.Lstat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

func writeSynced(ctx context.Context, f *os.File, data []byte) error {
	for {
		n, err := f.Write(data[:min(len(data), syncBytes)])
		if err != nil {
			return err
		}
		data = data[n:]
		if err := errors.Join(f.Sync(), ctx.Err()); err != nil || len(data) == 0 {
			return err
		}
	}
}

func makeSyncedDir(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	parent := filepath.Dir(dir)
	if err := makeSyncedDir(parent); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return syncDir(parent)
}

func syncDir(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	if err = f.Sync(); errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EINVAL) {
		return nil // CIFS and some FUSE file systems cannot sync a directory
	}
	return err
}
