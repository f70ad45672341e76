package boltfile

import (
	"errors"
	"os"
)

// ZeroFreePages overwrites the free pages of a database that nobody has open, so that the file has no deleted values.
// It changes nothing unless the whole database passes its check. It does not sync and is not safe against a crash, so
// it is only for a file that is still being made.
func ZeroFreePages(path string) (err error) {
	f, err := os.OpenFile(path, os.O_RDWR, fileMode)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	w, err := checkPages(f, nil)
	if err != nil {
		return err
	}
	// The commit before the last one uses pages that are free now. So both meta pages get the last commit's root, as in
	// bbolt's own copies.
	older := w.meta
	older.transaction--
	for _, meta := range []boltMeta{older, w.meta} {
		if _, err := f.WriteAt(meta.encode()); err != nil {
			return err
		}
	}
	zeros := make([]byte, w.meta.pageSize)
	for id := range w.meta.pages {
		if w.hasContent(id) {
			continue
		}
		if _, err := f.WriteAt(zeros, int64(id)*w.meta.pageSize); err != nil {
			return err
		}
	}
	return nil
}
