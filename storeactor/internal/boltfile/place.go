package boltfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// Misplaced reports whether the database's path leads to another file than the open database, or to no file. It
// returns false if that cannot be determined, for example while a copy is replacing the database. It holds no lock
// while it waits for the file system.
func (f *File) Misplaced() bool {
	steps := f.replaceSteps.Load()
	f.txs.Lock()
	file := f.generation.file
	f.txs.Unlock()
	atPath, pathErr := os.Stat(f.path)
	open, err := file.Stat()
	if err != nil || steps%2 == 1 || steps != f.replaceSteps.Load() {
		return false
	}
	if pathErr != nil {
		return errors.Is(pathErr, fs.ErrNotExist) || errors.Is(pathErr, syscall.ENOTDIR)
	}
	return !os.SameFile(atPath, open)
}

// checkPlace returns an error if the database is not at its path any more. That keeps the member from writing into a
// directory that may now belong to somebody else.
func (f *File) checkPlace() error {
	if f.Misplaced() {
		return fmt.Errorf("%s was deleted, moved or mounted over", f.path)
	}
	return nil
}

// createBeside creates a temporary file in the database's directory.
func (f *File) createBeside(pattern string) (*os.File, error) {
	if err := f.checkPlace(); err != nil {
		return nil, err
	}
	return os.CreateTemp(filepath.Dir(f.path), pattern)
}
