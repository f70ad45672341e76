package backend

import (
	"errors"
	"fmt"
	"syscall"

	"troupe/storeactor/internal/dbfile"
)

// errLittleSpace ends a round of a defragmentation early, because the disk might not hold both the copy and further
// commits to the database. (Each round copies the records that the copy still lacks.) The next round is then the last,
// during which commits wait, as all writes do during etcd's defragmentation. No caller sees this error.
var errLittleSpace = errors.New("storeactor: little space is left beside the copy")

// checkCopyFits returns an error if the records alone would exceed the free disk space, so that a defragmentation
// cannot succeed. The database's size in use is not enough to decide that, because a compaction may have left its
// pages mostly empty. On a file system that may compress, the check always passes, because only an attempt can show
// whether the copy fits.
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
