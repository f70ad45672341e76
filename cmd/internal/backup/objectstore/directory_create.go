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
	// temporaryPrefix begins the names of the temporary files of unfinished objects. All of these files are in the top
	// directory. That directory is small, so they are cheap to find, and they never prevent the removal of a subdirectory.
	temporaryPrefix = ".troupe-part-"
	// abandonedAge is the age at which a temporary file is removed. If the file's writer was only slow, it starts over.
	abandonedAge = time.Hour
	// syncBytes is how much is written between two syncs. More unsynced data would delay the fsync of a WAL on the same
	// disk.
	syncBytes = 8 << 20
	// createAttemptsMax limits how often Create tries when concurrent calls keep removing its temporary file or its
	// directories.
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
		// These errors indicate a race: another writer removed the temporary file, or Delete removed a parent directory,
		// possibly in the middle of MkdirAll.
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
	defer func() { _ = os.Remove(f.Name()) }() // if this fails, a later sweep removes the file
	d.sweep(f)
	if d.readable {
		_ = f.Chmod(0o644) // a file system without modes refuses this, and decides itself who may read
	}
	if err := errors.Join(writeSynced(ctx, f, data), f.Close()); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(target), 0o700); err != nil {
		return err
	}
	err = d.link(f.Name(), target)
	switch {
	case err == nil || sameFile(f.Name(), target): // NFS can report a link that succeeded as failed, after a retry
		return nil
	case errors.Is(err, fs.ErrExist):
		return fmt.Errorf("%s: %w", target, ErrExists)
	case slices.ContainsFunc(noLinks, func(e error) bool { return errors.Is(err, e) }):
		return d.renameExclusively(f.Name(), prefix, target)
	}
	return err
}

// CreateReadable makes a directory store create files that every user with access to the directory may read. It has no
// effect on a bucket. Use it for an object without secrets that an operator writes for the members: the operator is
// another user than the members, often root. Call CreateReadable before the first use of s.
func CreateReadable(s Store) {
	if d, ok := s.(*directory); ok {
		d.readable = true
	}
}

// renameExclusively renames temporary to target unless target exists. It replaces link on file systems without hard
// links. It uses no lock, because a killed process could leave a lock behind.
//
// Instead, it first removes the temporary files of all other writers of the same object, and only then checks that
// target is free. If two writers race, at least one of them sees the other's file. If that file is still temporary, the
// writer removes it, and the other's rename fails. If it has been renamed already, the writer finds that target is
// taken.
func (d *directory) renameExclusively(temporary, prefix, target string) error {
	entries, err := os.ReadDir(d.top)
	if err != nil {
		return err
	}
	if _, err := os.Lstat(temporary); err != nil {
		return err // another writer removed this file and won, so do not remove the winner's file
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

// sweep removes abandoned temporary files, at most once per abandonedAge. It measures their age against the newly
// created file fresh, because a file server's clock may differ from the local clock. Errors are ignored, and the next
// sweep tries again.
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

// syncParents syncs every directory from the object's own up to the top directory. Another process may have just
// created one of them, and not synced it yet.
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
