package backend

import (
	"errors"
	"fmt"
	"syscall"

	"troupe/storeactor/internal/dbfile"
)

// errLittleSpace ends a round of a defragmentation early, because checkpoints and the copy might not both fit. The next
// round is the last, so the checkpoints wait, as all writes do in etcd. No caller sees it.
var errLittleSpace = errors.New("storeactor: little space is left beside the copy")

// checkCopyFits refuses a defragmentation whose records alone exceed the disk space. The size in use cannot decide
// that, because a compaction may have left its pages mostly empty. Where the file system compresses, only trying can.
func checkCopyFits(file dbfile.File, view dbfile.FileView, rest func() error) error {
	space := dbfile.DiskOf(file).DiskObtainable
	if space() >= file.Sizes().InUse || dbfile.DiskOf(file).MayCompress() {
		return nil
	}
	var needed int64
	view = &restingView{FileView: view, rest: rest}
	for _, bucket := range dbfile.Buckets {
		err := view.Scan(bucket, nil, nil, func(key, value []byte) bool {
			needed += int64(recordHeaderBytes + len(key) + len(value))
			return true
		})
		if err != nil {
			return err
		}
	}
	if free := space(); needed > free {
		return fmt.Errorf("%w: a copy of the data needs at least %s, and %s are free: %w",
			dbfile.ErrDiskFull, SizeText(needed), SizeText(free), syscall.ENOSPC)
	}
	return nil
}
