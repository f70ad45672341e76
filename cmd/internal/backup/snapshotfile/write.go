package snapshotfile

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// syncBytes is how much is written between two syncs. More unsynced data would delay the fsync of a WAL on the same
// disk.
const syncBytes = 8 << 20

// Write creates or replaces the file at path atomically, with mode 0600. fill writes the content to the temporary file
// .NAME.NUMBER.part in the same directory. Write syncs that file, passes its path to check if check is not nil, and
// then renames it. After a failure, the temporary file is removed.
func Write(ctx context.Context, path string, fill func(io.Writer) error, check func(temporary string) error) error {
	if info, err := os.Lstat(path); err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("%s exists and is not a regular file", path)
	}
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*.part")
	if err != nil {
		return err
	}
	if err = fill(&syncingWriter{file: f}); err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil && check != nil {
		err = check(f.Name())
	}
	if err == nil {
		err = context.Cause(ctx)
	}
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return syncPath(filepath.Dir(path))
}

type syncingWriter struct {
	file     *os.File
	unsynced int
}

func (w *syncingWriter) Write(b []byte) (int, error) {
	n, err := w.file.Write(b)
	w.unsynced += n
	if err != nil || w.unsynced < syncBytes {
		return n, err
	}
	w.unsynced = 0
	return n, w.file.Sync()
}

func syncPath(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// StateFile is the path of a small file in which a member stores state about its backups.
type StateFile string

// Read returns the file's content, or nil if the file does not exist.
func (f StateFile) Read() ([]byte, error) {
	text, err := os.ReadFile(string(f))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return text, err
}

// Write replaces the file atomically and durably.
func (f StateFile) Write(ctx context.Context, text []byte) error {
	return Write(ctx, string(f), func(w io.Writer) error {
		_, err := w.Write(text)
		return err
	}, nil)
}
