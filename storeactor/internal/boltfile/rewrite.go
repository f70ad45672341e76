package boltfile

import (
	"bytes"
	"errors"
	"fmt"

	"troupe/storeactor/internal/dbfile"
)

// newFilePages is how many pages bbolt writes, under one sync, when it creates a database.
const newFilePages = 4

// rewriteLastCommit makes sure that the file's newest commit, which w has checked, is on the disk, and not only in the
// page cache. It writes that commit's meta page again, unchanged, and syncs it.
//
// Without this step, a failed sync could corrupt the database later. Suppose that the sync of the meta page of commit 8
// has failed, and the member has exited. Linux keeps that page readable, but has marked it clean, so no later sync
// writes it. The restarted member sees commit 8, and takes the pages of commit 7 for free, although the disk still has
// commit 7 as its newest. Commit 9 overwrites those pages. A power cut before the meta page of commit 9 is written then
// leaves a corrupt database.
//
// The commit's other pages need no rewrite, because bbolt synced them before it wrote the meta page. The exception is a
// new database without a commit, whose first pages are all written again. If the disk is too full even to overwrite a
// page, rewriteLastCommit returns nil, so that the member can still start.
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
	// If neither page matches, Linux has evicted the unsynced meta page from its cache since the walk read it.
	if !bytes.HasPrefix(pages[from+boltMetaOffset:], w.meta.record[:]) {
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
