package boltfile

import (
	"errors"
	"os"
)

// ZeroFreePages overwrites the free pages of a database with zeros, so that the file contains no deleted values. Nobody
// may have the database open. The file stays unchanged unless the whole database passes its check. ZeroFreePages does
// not sync and is not safe against a crash, so use it only on a file that is still being built.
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
	// The older meta page refers to the previous commit, which uses pages that are about to be zeroed. So give both meta
	// pages the root of the last commit, as bbolt does in its own copies.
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
