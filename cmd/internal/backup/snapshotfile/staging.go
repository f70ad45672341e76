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

// stagingName is fixed so that only one of two concurrent restores can create it.
const stagingName = "restore.part"

// staging builds a member's files under a temporary name. That name is inside the target directories, which may be
// mount points.
type staging struct {
	dataDir, walDir string
	separateWAL     bool
	parents         []string // directories that did not exist, outermost first
	owned           []string // what discard deletes with its content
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

// RequireEmpty accepts a directory that is absent, empty, or the root of a new file system.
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

// StagingOf returns the temporary directory around the database that RestoreFrom asks for. One rename makes it the
// member's.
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

// commit moves the files into place. A separate WAL goes first: no server starts from it without its database, whereas
// etcd would bootstrap over a database without a WAL.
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
		_ = os.Remove(dir) // it stays if another process has put something into it
	}
	return err
}
