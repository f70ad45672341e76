package archiveactor

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"troupe/cmd/internal/backup/objectstore"
	"troupe/proto/archivehealth"
)

// SameDisk is a directory store that may share a file system with the member, as happens when its own is not mounted.
// It then refuses objects before the member runs out of space.
type SameDisk struct {
	objectstore.Store
	// Dir is the store's directory, and MemberDirs are the data and WAL directories.
	Dir        string
	MemberDirs []string
	// SpareBytes returns how much of a member's directory's file system the member can spare.
	SpareBytes func(dir string) int64
}

// Create implements objectstore.Store.
func (s SameDisk) Create(ctx context.Context, name string, data []byte) error {
	if i := slices.IndexFunc(s.MemberDirs, func(dir string) bool {
		return s.SpareBytes(dir) < int64(len(data)) && sameFileSystem(dir, s.Dir)
	}); i >= 0 {
		// A member that starts probes the store with a name that is taken. It must get on, so that it can prune.
		if _, err := s.Read(ctx, name, 0); err == nil {
			return fmt.Errorf("%s: %w", name, objectstore.ErrExists)
		}
		return withCause(archivehealth.Disk,
			fmt.Errorf("%s is on the same disk as %s, and the member needs the space that is left", s.Dir, s.MemberDirs[i]))
	}
	return s.Store.Create(ctx, name, data)
}

// sameFileSystem takes the nearest existing parent for a path that does not exist.
func sameFileSystem(existing, path string) bool {
	var a, b unix.Stat_t
	for unix.Stat(path, &b) != nil {
		if filepath.Dir(path) == path {
			return false
		}
		path = filepath.Dir(path)
	}
	return unix.Stat(existing, &a) == nil && a.Dev == b.Dev
}
