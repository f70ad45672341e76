package wal

import (
	"errors"
	"fmt"
)

// Errors of opening, creating and reading files. Package raftactor exports the same values.
var (
	// ErrNoSpace means that the disk has no space for more records.
	ErrNoSpace = errors.New("etcdserver: no space left on the disk of the log, request refused")
	// ErrDamaged means that the log is corrupt in a way that no crash explains. A LogDamage always wraps it.
	ErrDamaged = errors.New("raftactor: the log is damaged")
	// ErrMissing means that the directory holds no segment.
	ErrMissing = errors.New("raftactor: no log in the directory")
	// ErrExists means that Create was called for a directory that already holds a log.
	ErrExists = errors.New("raftactor: the directory already holds a log")
	// ErrDirNotEmpty means that Create was called for a directory with foreign files in it.
	ErrDirNotEmpty = errors.New("raftactor: the directory of the log holds other files")
	// ErrSnapshotFileDamaged means that a .snap file fails its checksum or cannot be decoded.
	ErrSnapshotFileDamaged = errors.New("raftactor: the snapshot file is damaged")
)

// LogDamage describes a corruption. It wraps ErrDamaged.
type LogDamage struct {
	// File is the path of the segment.
	File string
	// Offset is the position of the record in the file, in bytes.
	Offset int64
	// Reason says what is wrong there.
	Reason string
	// Garbled means that the record has a valid length and no sector of zeros, but not the content that was written.
	// etcd refuses such a record too. Other damage it may overlook, or cut off as a torn tail.
	Garbled bool
	// HidesApplied means that the record's length is invalid, and the entries before it end below the applied index.
	HidesApplied bool
	// LostSynced means that only SyncPointFile shows the damage, so that a copy of the segments looks sound.
	LostSynced bool
}

// Error names the place and the reason.
func (d *LogDamage) Error() string {
	return fmt.Sprintf("%v: file %s, offset %d: %s", ErrDamaged, d.File, d.Offset, d.Reason)
}

// Unwrap makes errors.Is(err, ErrDamaged) true.
func (d *LogDamage) Unwrap() error { return ErrDamaged }
