package wal

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"

	"troupe/raftactor/disk"
)

// Abandon makes the log stop depending on a segment in which a Reader has found corruption. If that segment is the one
// being written, the log begins a new segment after the next write, or later if it must wait for the caller to supply
// one (see UseSpares). Log.Space reports Damaged, so that the caller takes a snapshot, after which no start needs the
// corrupt segment. Abandon returns false if the segment was already abandoned or is not part of the log.
func (l *Log) Abandon(damage *LogDamage) bool {
	s, ok := parseSegmentName(path.Base(damage.File))
	if !ok || s.number < l.soundFrom.Load() || s.number > l.tail().number {
		return false
	}
	l.soundFrom.Store(s.number + 1)
	return true
}

func (l *Log) tailAbandoned() bool { return l.tail().number < l.soundFrom.Load() }

// ReadFailure is the error of a failed read of a part of a segment. It does not imply that the segment's content is
// corrupt.
type ReadFailure struct {
	File           string
	Offset, Length int64
	// Err is the disk's error.
	Err error
}

func (f *ReadFailure) Error() string {
	return fmt.Sprintf("read %s at %d: %v", f.File, f.Offset, f.Err)
}

// Unwrap returns Err.
func (f *ReadFailure) Unwrap() error { return f.Err }

// Repeat reads the same part of the segment again. It returns nil if the read succeeds, or if the file has been
// deleted or truncated since.
func (f *ReadFailure) Repeat(d disk.Disk) error {
	file, err := d.Open(f.File)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // the file is only read
	if _, err := file.ReadAt(make([]byte, f.Length), f.Offset); !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

// blockBytes is the smallest unit that the kernel reads from a disk. One bad sector makes that many bytes unreadable.
const blockBytes = 4 << 10

// OthersReadable reports whether the disk can still read some block of the segment. It tries the first block, and
// then blocks at doubling offsets. It drops the file from the page cache first, because a cached block proves
// nothing. A block of zeros does not count either, because it may never have been written to the disk.
func (f *ReadFailure) OthersReadable(d disk.Disk) bool {
	file, err := d.Open(f.File)
	if err != nil {
		return false
	}
	defer func() { _ = file.Close() }() // the file is only read
	size, err := file.Size()
	if err != nil {
		return false
	}
	file.Uncache()
	block := make([]byte, blockBytes)
	for offset := int64(0); offset < size; offset = max(2*offset, blockBytes) {
		n, err := file.ReadAt(block, offset)
		if (err == nil || errors.Is(err, io.EOF)) && !allZero(block[:n]) {
			return true
		}
	}
	return false
}
