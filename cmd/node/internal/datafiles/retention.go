package datafiles

import (
	"errors"
	"io/fs"
	"path/filepath"

	"troupe/cmd/node/internal/config"
	"troupe/raftactor"
	"troupe/raftactor/disk"
)

// RetentionFile implements storeactor.RetentionFile with the file member/retention, which keeps the ages of revisions
// for automatic compaction across restarts.
type RetentionFile struct {
	Config *config.Config
	Disk   raftactor.Disk
}

func retentionPath(cfg *config.Config) string {
	return filepath.Join(config.DataDir(cfg), "member", "retention")
}

// Read implements storeactor.RetentionFile.
func (f RetentionFile) Read() ([]byte, error) { return ReadSmall(f.Disk, retentionPath(f.Config)) }

// Write implements storeactor.RetentionFile. It overwrites member/retention, which holds the ages of revisions for
// automatic compaction, in place instead of calling WriteSmall. So it works on a full disk as long as the file need not
// grow, and it does not recreate a data directory that was moved away. The write is not atomic, but a torn write only
// delays a compaction.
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
