package snapshotfile

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"troupe/raftactor/disk"
)

// stagingName is the name of a restore's temporary directory. The name is fixed, so that only one of two concurrent
// restores can create the directory.
const stagingName = "restore.part"

// staging builds a restored member's files in temporary directories. These are inside the data directory and the WAL
// directory, and not beside them, because those two may be mount points.
type staging struct {
	dataDir, walDir string
	separateWAL     bool
	parents         []string // directories that did not exist, outermost first
	owned           []string // paths that discard deletes recursively
}

func newStaging(dataDir, walDir string) (*staging, error) {
	dataDir, err := filepath.Abs(dataDir)
	if err != nil {
		return nil, err
	}
	member := filepath.Join(dataDir, "member")
	usual := filepath.Join(member, "wal")
	if walDir, err = filepath.Abs(cmp.Or(walDir, usual)); err != nil {
		return nil, err
	}
	if walDir != usual && (walDir == dataDir || strings.HasPrefix(walDir+"/", member+"/")) {
		return nil, fmt.Errorf("--wal-dir must be a directory of its own, outside %s", member)
	}
	s := &staging{dataDir: dataDir, walDir: walDir, separateWAL: walDir != usual}
	return s, cmp.Or(RequireEmpty(dataDir), requireOnly(walDir, ".tmp", ".broken"))
}

// RequireEmpty returns an error unless dir is absent, is empty, or holds only lost+found, like the root of a new file
// system.
func RequireEmpty(dir string) error { return requireOnly(dir) }

// requireOnly is RequireEmpty, except that it also accepts names with one of the extensions.
func requireOnly(dir string, extensions ...string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, entry := range entries {
		if entry.Name() != "lost+found" && !slices.Contains(extensions, filepath.Ext(entry.Name())) {
			return fmt.Errorf("%s is not empty (it holds %q): move it aside or choose another directory", dir, entry.Name())
		}
	}
	return err
}

func (s *staging) snap() string { return filepath.Join(s.dataDir, stagingName, "snap") }

// StagingOf returns the temporary directory that contains database, the path that RestoreFrom passes to its build
// function. At the end of the restore, this directory is renamed to the data directory's "member".
func StagingOf(database string) string { return filepath.Dir(filepath.Dir(database)) }

func (s *staging) wal() string {
	if s.separateWAL {
		return filepath.Join(s.walDir, stagingName, "wal")
	}
	return filepath.Join(s.dataDir, stagingName, "wal")
}

func (s *staging) create() error {
	for _, dir := range slices.Compact([]string{filepath.Dir(s.snap()), filepath.Dir(s.wal())}) {
		s.noteMissing(filepath.Dir(dir))
		if err := disk.OS().MakeDir(filepath.Dir(dir)); err != nil {
			return err
		}
		if err := os.Mkdir(dir, 0o700); err != nil {
			return err
		}
		s.owned = append(s.owned, dir)
	}
	return disk.OS().MakeDir(s.snap())
}

func (s *staging) noteMissing(dir string) {
	if _, err := os.Lstat(dir); errors.Is(err, fs.ErrNotExist) {
		s.noteMissing(filepath.Dir(dir))
		s.parents = append(s.parents, dir)
	}
}

// commit moves the restored files to their final names. If the WAL has a separate directory, it is moved first, so that
// an interruption is safe. No server starts from a WAL without its database, whereas etcd would bootstrap a new member
// over a database without a WAL.
func (s *staging) commit() error {
	if s.separateWAL {
		segments, err := os.ReadDir(s.wal())
		if err != nil {
			return err
		}
		for _, segment := range segments {
			if err := s.move(filepath.Join(s.wal(), segment.Name()), filepath.Join(s.walDir, segment.Name())); err != nil {
				return err
			}
		}
		if err := os.RemoveAll(filepath.Dir(s.wal())); err != nil {
			return err
		}
	}
	return s.move(filepath.Dir(s.snap()), filepath.Join(s.dataDir, "member"))
}

func (s *staging) move(from, to string) error {
	if _, err := os.Lstat(to); err == nil {
		return fmt.Errorf("%s appeared during the restore: was a member started on it?", to)
	}
	if err := os.Rename(from, to); err != nil {
		return err
	}
	s.owned = append(s.owned, to)
	return syncPath(filepath.Dir(to))
}

func (s *staging) discard() (err error) {
	for _, path := range s.owned {
		err = errors.Join(err, os.RemoveAll(path))
	}
	for _, dir := range slices.Backward(s.parents) {
		_ = os.Remove(dir) // fails, as intended, if another process has put something into dir
	}
	return err
}
