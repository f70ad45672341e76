package datafiles

import (
	"errors"
	"io/fs"
	"path/filepath"

	"troupe/cmd/node/internal/config"
	"troupe/raftactor"
	"troupe/raftactor/disk"
)

// RetentionFile is member/retention, as a storeactor.RetentionFile.
type RetentionFile struct {
	Config *config.Config
	Disk   raftactor.Disk
}

func retentionPath(cfg *config.Config) string {
	return filepath.Join(config.DataDir(cfg), "member", "retention")
}

// Read implements storeactor.RetentionFile.
func (f RetentionFile) Read() ([]byte, error) { return ReadSmall(f.Disk, retentionPath(f.Config)) }

// Write implements storeactor.RetentionFile. Unlike WriteSmall, it works on a full disk, and does not bring back a data
// directory that was moved away. A torn write only delays a compaction.
func (f RetentionFile) Write(content []byte) error {
	file, err := f.Disk.Open(retentionPath(f.Config))
	if errors.Is(err, fs.ErrNotExist) {
		file, err = f.Disk.Create(retentionPath(f.Config))
	}
	if err != nil {
		return err
	}
	_, err = file.WriteAt(content, 0)
	if err == nil {
		err = file.Sync(disk.CreateFile)
	}
	return errors.Join(err, file.Close())
}
