package audit

import (
	"errors"
	"os"
	"syscall"
)

// pathFile appends to whichever file is at its path. It reopens the path if the open file was renamed or deleted, so
// renaming the file rotates the log.
type pathFile struct {
	path string
	file *os.File
	// info describes the file before the last write.
	info os.FileInfo
}

func openPath(path string) (*pathFile, error) {
	// Without O_NONBLOCK, opening a named pipe waits for a reader.
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE|syscall.O_NONBLOCK, 0o600)
	if err != nil {
		return nil, err
	}
	info, err := file.Stat()
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return &pathFile{path, file, info}, nil
}

// torn reports whether the file ended in the middle of a line when it was opened.
func (f *pathFile) torn() bool {
	if !f.info.Mode().IsRegular() || f.info.Size() == 0 {
		return false
	}
	reader, err := os.Open(f.path)
	if err != nil {
		return false
	}
	defer func() { _ = reader.Close() }()
	var last [1]byte
	_, err = reader.ReadAt(last[:], f.info.Size()-1)
	return err == nil && last[0] != '\n'
}

func (f *pathFile) Write(p []byte) (int, error) {
	if info, err := os.Stat(f.path); err != nil || !os.SameFile(info, f.info) {
		next, err := openPath(f.path)
		if err != nil {
			return 0, err
		}
		_ = f.file.Close() // each write to the old file has already reported its error
		*f = *next
	} else {
		f.info = info
	}
	return f.file.Write(p)
}

func (f *pathFile) Close() error {
	var err error
	if f.info.Mode().IsRegular() {
		err = f.file.Sync()
	}
	return errors.Join(err, f.file.Close())
}
