// Package waltest gives the tests of other folders a member's .snap files.
package waltest

import (
	"cmp"
	"io/fs"
	"path/filepath"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/raftactor/disk"
	"troupe/raftactor/internal/wal"
)

// SaveSnapFile writes a .snap file.
func SaveSnapFile(d disk.Disk, dir string, s *raftpb.Snapshot) error {
	return wal.SaveSnapFile(d, dir, s)
}

// NewestSnapFile reads the newest .snap file in dir.
func NewestSnapFile(d disk.Disk, dir string) (*raftpb.Snapshot, error) {
	names, err := wal.ListSnapFiles(d, dir)
	if len(names) == 0 {
		return nil, cmp.Or(err, fs.ErrNotExist)
	}
	return wal.ReadSnapFile(d, filepath.Join(dir, names[0]))
}
