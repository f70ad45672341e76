package snapshotfile

import (
	"fmt"
	"path/filepath"

	"golang.org/x/sys/unix"

	"troupe/proto/bytesize"
)

// marginBytes is the free space that a backup must leave on the member's own disk: two WAL segments.
const marginBytes = 128 << 20

// MemberDisks keeps backups from filling the file systems of a member's data and WAL.
type MemberDisks struct {
	// Dirs are the data directory and the WAL directory.
	Dirs []string
	// FreeBytes returns the free space of a directory's file system.
	FreeBytes func(dir string) int64
}

// CheckSpace returns an error if backupDir is on the same file system as the member's data or WAL, and a file of the
// given size would leave less than marginBytes free there.
func (d MemberDisks) CheckSpace(backupDir string, bytes int64) error {
	for _, dir := range d.Dirs {
		if free := d.FreeBytes(dir); free-marginBytes < bytes && sameFileSystem(dir, backupDir) {
			return fmt.Errorf("%s is on the same disk as %s, and the member needs the space that is left: %s are free, "+
				"the backup takes %s, and %s must stay free", backupDir, dir, bytesize.Format(free), bytesize.Format(bytes),
				bytesize.Format(marginBytes))
		}
	}
	return nil
}

// sameFileSystem reports whether two paths are on the same file system. If path does not exist, its nearest existing
// parent is used.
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
