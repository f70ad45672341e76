package boltfile

import (
	"bytes"
	"errors"
	"fmt"

	"troupe/storeactor/internal/dbfile"
)

// newFilePages is how many pages bbolt writes, under one sync, when it creates a database.
const newFilePages = 4

// rewriteLastCommit makes the commit that was walked durable, by writing its meta page again. No byte changes.
//
// Suppose the sync of the meta page of commit 8 has failed, and the member has exited. Linux keeps that page readable,
// but has marked it clean, so no later sync writes it. The disk still has commit 7, whose pages now look free. Commit 9
// overwrites them, and a power cut before its own meta page leaves a database that is damaged.
//
// The other pages of a commit were synced before its meta page was written. A disk that is too full to overwrite a
// page does not keep the member from starting.
func (w *walk) rewriteLastCommit(path string, options Options) (err error) {
	if options.NoSync {
		return nil
	}
	f, err := w.openForWriting(path, options)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size := w.meta.pageSize
	pages := make([]byte, int64(min(w.meta.pages, newFilePages))*size)
	if _, err := (diskReader{f}).ReadAt(pages, 0); err != nil {
		return err
	}
	from := int64(0)
	if !bytes.HasPrefix(pages[boltMetaOffset:], w.meta.record[:]) {
		from = size
	}
	if !bytes.HasPrefix(pages[from+boltMetaOffset:], w.meta.record[:]) { // Linux has dropped the page meanwhile
		return fmt.Errorf("%w: two reads of its header disagree", dbfile.ErrUnreadable)
	}
	to := from + size
	if neverCommitted := w.meta.transaction < 2; neverCommitted {
		from, to = 0, int64(len(pages))
	}
	if err := writeSynced(f, pages[from:to], from, options); !errors.Is(err, dbfile.ErrDiskFull) {
		return err
	}
	return nil
}
