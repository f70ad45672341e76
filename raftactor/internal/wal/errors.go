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
	// Garbled means that the record has a valid length and no sector of zeros, but its content is not what was written.
	// etcd rejects such a record too. etcd may overlook other kinds of corruption, or truncate them as a torn tail.
	Garbled bool
	// HidesApplied means that the record's length is invalid, and the entries before the record end below the database's
	// applied index.
	HidesApplied bool
	// LostSynced means that synced records are missing from the end of the log. Only SyncPointFile reveals this, so a
	// copy of the segments looks intact.
	LostSynced bool
}

// Error returns the file, the offset and the reason.
func (d *LogDamage) Error() string {
	return fmt.Sprintf("%v: file %s, offset %d: %s", ErrDamaged, d.File, d.Offset, d.Reason)
}

// Unwrap makes errors.Is(err, ErrDamaged) true.
func (d *LogDamage) Unwrap() error { return ErrDamaged }
