package wal

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"

	"troupe/raftactor/disk"
)

// Abandon makes the log independent of a segment in which a Reader has found damage. If the segment is being written,
// it ends after the next write. Space then asks for a snapshot, after which no start needs it. Abandon reports whether
// the damage is news.
func (l *Log) Abandon(damage *LogDamage) bool {
	s, ok := parseSegmentName(path.Base(damage.File))
	if !ok || s.number < l.soundFrom.Load() || s.number > l.tail().number {
		return false
	}
	l.soundFrom.Store(s.number + 1)
	return true
}

func (l *Log) tailAbandoned() bool { return l.tail().number < l.soundFrom.Load() }

// ReadFailure is a failed read of a part of a segment. It says nothing about the segment's content.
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

// Repeat reads the same part again. It returns nil if that works, or if the part is gone.
func (f *ReadFailure) Repeat(d disk.Disk) error {
	file, err := d.Open(f.File)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // it is only read
	if _, err := file.ReadAt(make([]byte, f.Length), f.Offset); !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

// blockBytes is the least that the kernel reads from a disk, and so what one bad sector makes unreadable.
const blockBytes = 4 << 10

// OthersReadable reports whether the disk delivers some block of the segment. It tries the first, and then others at
// doubling distances. A cached block proves nothing, and neither does one of zeros, which may never have been written.
func (f *ReadFailure) OthersReadable(d disk.Disk) bool {
	file, err := d.Open(f.File)
	if err != nil {
		return false
	}
	defer func() { _ = file.Close() }() // it is only read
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
