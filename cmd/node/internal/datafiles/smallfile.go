package datafiles

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"

	"troupe/raftactor"
	"troupe/raftactor/disk"
)

const smallFileBytesMax = 64 << 10

// ReadSmall returns the content of a file that WriteSmall has written. It returns nil and no error if the file does not
// exist.
func ReadSmall(d raftactor.Disk, path string) ([]byte, error) {
	file, err := d.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	content, err := io.ReadAll(io.NewSectionReader(file, 0, smallFileBytesMax))
	if err := errors.Join(err, file.Close()); err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	return content, nil
}

// DraftSuffix is the suffix of the temporary file that WriteSmall writes and then renames.
const DraftSuffix = ".tmp"

// WriteSmall replaces a file atomically and durably.
func WriteSmall(d raftactor.Disk, path string, content []byte) error {
	if err := WriteDraft(d, path, content); err != nil {
		return err
	}
	if err := d.Rename(path+DraftSuffix, path); err != nil {
		return err
	}
	return d.SyncDir(filepath.Dir(path), disk.CreateDir)
}

// WriteDraft writes and syncs the temporary file path+DraftSuffix, without renaming it. This is the first step of
// WriteSmall.
func WriteDraft(d raftactor.Disk, path string, content []byte) error {
	if err := d.MakeDir(filepath.Dir(path)); err != nil {
		return err
	}
	file, err := d.Create(path + DraftSuffix)
	if err != nil {
		return err
	}
	if _, err = file.WriteAt(content, 0); err == nil {
		err = file.Sync(disk.CreateFile)
	}
	if err := errors.Join(err, file.Close()); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}
