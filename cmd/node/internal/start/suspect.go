package start

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"time"

	"troupe/cmd/node/internal/config"
	"troupe/proto"
	"troupe/raftactor/disk"
)

// A failed read does not show that a file is corrupt. The connection to the disk may be down for some seconds, and then
// all reads fail. A bad sector is different: the same block fails in every start attempt, while other blocks can be
// read. An unreadable file counts as corrupt only in that case.

const (
	// badSectorAfter is how long the same block must fail in every start attempt before it counts as a bad sector.
	badSectorAfter = 30 * time.Second
	blockBytes     = 4 << 10
	scanBytes      = 1 << 20
)

// suspect is the block of a file that the latest start attempts could not read, and the time of the first failure.
type suspect struct {
	path   string
	offset int64
	since  time.Time
}

// evaluate classifies the files after an operation on one of them has failed. It returns FilesOnBadSector once the same
// block in the snapshot or WAL directory has been unreadable for badSectorAfter, and FilesUnknown otherwise.
func (s *suspect) evaluate(o *Opener, failure error) (Files, error) {
	path := pathOf(failure)
	dir := filepath.Dir(filepath.Clean(path))
	if dir != filepath.Clean(config.SnapDirOf(o.Config)) && dir != filepath.Clean(config.WalDirOf(o.Config)) {
		*s = suspect{}
		return FilesUnknown, adviseOnSmallFile(o.Config, path, failure)
	}
	offset, alone := findBadBlock(o.Seams.Disk, path, config.FilePathOf(o.Config))
	switch now := o.Now(); {
	case !alone:
		*s = suspect{}
	case s.path != path || s.offset != offset:
		*s = suspect{path, offset, now}
	case now.Sub(s.since) >= badSectorAfter:
		return FilesOnBadSector, fmt.Errorf("%s is damaged: the block at byte %d has been unreadable for over %v, while "+
			"others can be read: %w", path, offset, badSectorAfter, failure)
	}
	return FilesUnknown, failure
}

// adviseOnSmallFile adds advice to failure if path is one of the small files in member/ that the member can start
// without. Such a file contains no keys, so it is not worth a repair, and the operator may delete it instead.
func adviseOnSmallFile(c *config.Config, path string, failure error) error {
	switch filepath.Base(path) {
	case "findings", "backup-chains", "forced-out":
		if filepath.Dir(path) == filepath.Join(config.DataDir(c), "member") {
			return fmt.Errorf("%w (without that file the member would start, but forget what it has noted there)", failure)
		}
	}
	return failure
}

// pathOf returns the file that an operation has failed on, or "".
func pathOf(failure error) string {
	if finding, found := proto.FindingOf(failure); found {
		return finding.File
	}
	if pathErr, found := errors.AsType[*fs.PathError](failure); found {
		return pathErr.Path
	}
	return ""
}

// findBadBlock returns the offset of the first block of a file that cannot be read. alone is true if there is such a
// block although the disk works otherwise. The disk counts as working if the file's first or last block can be read.
// For a file of only one block, the first block of the file witness is read instead.
func findBadBlock(d disk.Disk, path, witness string) (offset int64, alone bool) {
	file, err := d.Open(path)
	if err != nil {
		return 0, false
	}
	defer func() { _ = file.Close() }() // it is only read
	size, err := file.Size()
	if err != nil {
		return 0, false
	}
	offset, found := firstBadBlock(file, size)
	switch {
	case !found:
		return 0, false
	case size > blockBytes:
		return offset, readable(file, 0) || readable(file, (size-1)/blockBytes*blockBytes)
	}
	return offset, readableAt(d, witness, 0)
}

func firstBadBlock(file io.ReaderAt, size int64) (offset int64, found bool) {
	buffer := make([]byte, scanBytes)
	for from := int64(0); from < size; from += scanBytes {
		if _, err := file.ReadAt(buffer, from); err == nil || errors.Is(err, io.EOF) {
			continue
		}
		for offset = from; offset < min(from+scanBytes, size); offset += blockBytes {
			if !readable(file, offset) {
				return offset, true
			}
		}
	}
	return 0, false
}

func readable(file io.ReaderAt, offset int64) bool {
	_, err := file.ReadAt(make([]byte, blockBytes), offset)
	return err == nil || errors.Is(err, io.EOF)
}

// readableAt reports whether one block of a file can be read.
func readableAt(d disk.Disk, path string, offset int64) bool {
	file, err := d.Open(path)
	if err != nil {
		return false
	}
	defer func() { _ = file.Close() }() // it is only read
	return readable(file, offset)
}

// Rereader finds out whether a file that has failed a read can be read again.
type Rereader struct {
	Disk disk.Disk
	Path string
	// bad is the offset of the block that has failed last. Readable scans the whole file only if that block can be read.
	bad int64
}

// Readable reports whether all of the file can be read now.
func (r *Rereader) Readable() bool {
	file, err := r.Disk.Open(r.Path)
	if err != nil {
		return false
	}
	defer func() { _ = file.Close() }() // it is only read
	size, err := file.Size()
	if err != nil || !readable(file, r.bad) {
		return false
	}
	var found bool
	r.bad, found = firstBadBlock(file, size)
	return !found
}
