package snapshotfile

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"troupe/storeactor"
)

// Create writes a backup file at path. It calls build to create the database in a temporary directory; build need not
// sync it. Create fails if path exists. The file appears at path only when it is complete, and the temporary directory
// is removed after a failure too.
func Create(ctx context.Context, path string, build func(database string) error, progress Progress) (
	info Info, err error) {
	if err := requireAbsent(path); err != nil {
		return info, err
	}
	dir, err := os.MkdirTemp(filepath.Dir(path), "."+filepath.Base(path)+".*.part")
	if err != nil {
		return info, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	database := filepath.Join(dir, "db")
	if err := build(database); err != nil {
		return info, err
	}
	if err := storeactor.ZeroFreePages(database); err != nil {
		return info, err
	}
	db, err := storeactor.InspectDatabase(database, "")
	if err != nil {
		return info, err
	}
	if info, err = appendChecksum(ctx, database, progress); err != nil {
		return info, err
	}
	info.describe(db)
	if os.Link(database, path) != nil { // the name is taken, or the file system has no links
		if err := requireAbsent(path); err != nil {
			return info, err
		}
		if err := os.Rename(database, path); err != nil {
			return info, err
		}
	}
	return info, syncPath(filepath.Dir(path))
}

func requireAbsent(path string) error {
	_, err := os.Lstat(path)
	if err == nil {
		return fmt.Errorf("%s exists: move it aside or choose another name", path)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func appendChecksum(ctx context.Context, database string, progress Progress) (info Info, err error) {
	f, err := os.OpenFile(database, os.O_RDWR, 0)
	if err != nil {
		return info, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return info, err
	}
	sum, err := Copy(ctx, io.Discard, f, size, progress)
	if err != nil {
		return info, err
	}
	if _, err := f.Write(sum); err != nil {
		return info, err
	}
	return Info{Bytes: size + int64(len(sum)), SHA256: hex.EncodeToString(sum)}, f.Sync()
}
