package wal

import (
	"errors"
	"fmt"
	"path"
	"strings"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/raftactor/disk"
)

// Create creates a durable, empty log in dir. dir must not exist, or must hold only files that isLeftover accepts.
// The first segment gets its final name last, so a crash leaves either a complete log or no log.
func Create(d disk.Disk, dir string, meta LogMeta) (*Log, error) {
	l, err := newLog(d, dir, meta)
	if err != nil {
		return nil, err
	}
	if err := l.build(); err != nil {
		return nil, errors.Join(err, closeSegments(l.segments))
	}
	return l, nil
}

// CreateRestored is like Create, but the new log begins with entries and a hard state that commits them. Unless start
// is zero, a snapshot record follows. The log is left closed.
func CreateRestored(d disk.Disk, dir string, meta LogMeta, entries []*raftpb.Entry, hard *raftpb.HardState,
	start SnapshotRecord) error {
	l, err := newLog(d, dir, meta)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		l.encoder.entry(entry)
	}
	l.encoder.hardState(hard.GetTerm(), hard.GetVote(), hard.GetCommit())
	if start.Index > 0 {
		if err := l.encoder.snapshot(start); err != nil {
			return err
		}
	}
	err = l.build()
	return errors.Join(err, closeSegments(l.segments))
}

// newLog returns a Log whose buffer holds the opening records of the first segment. It writes nothing to the disk.
func newLog(d disk.Disk, dir string, meta LogMeta) (*Log, error) {
	l := &Log{
		disk: d, dir: dir, meta: meta.encode(), segmentBytes: segmentBytesOf(d), segments: make([]segment, 1),
		meter: noMeter{},
	}
	if err := l.encoder.openSegment(l.meta); err != nil {
		return nil, err
	}
	return l, l.encoder.snapshot(SnapshotRecord{})
}

// build writes the first segment under a temporary name, and renames it. The directory itself is never renamed,
// because it may be a mount point, and because a Windows drive cannot rename a directory while a file in it is open.
func (l *Log) build() error {
	exists, err := Exists(l.disk, l.dir)
	if err != nil {
		return err
	}
	if exists {
		return fmt.Errorf("%w: %s", ErrExists, l.dir)
	}
	if err := l.disk.MakeDir(l.dir); err != nil {
		return fmt.Errorf("make the directory of the log: %w", err)
	}
	names, err := l.disk.List(l.dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if !isLeftover(name) {
			return fmt.Errorf("%w: %s holds %q; move that away or choose another directory", ErrDirNotEmpty, l.dir, name)
		}
	}
	temporary := path.Join(l.dir, nextSegmentTemporary(0))
	if err := l.writeFirst(temporary); err != nil {
		return err
	}
	if err := l.nameTail(temporary); err != nil {
		return fmt.Errorf("give the first segment its name: %w", err)
	}
	if err := l.disk.SyncDir(l.dir, disk.CreateDir); err != nil {
		return err
	}
	return l.disk.SyncDir(path.Dir(l.dir), disk.CreateParent)
}

// isLeftover reports whether a file in a log's directory may have been left there by the file system or by an earlier
// log, and so does not prevent a new log.
func isLeftover(name string) bool {
	return name == "lost+found" || strings.HasPrefix(name, ".") || path.Ext(name) == ".tmp" ||
		path.Ext(name) == brokenSuffix
}

func (l *Log) writeFirst(name string) (err error) {
	if l.tail().file, err = PrepareSegment(l.disk, name, l.segmentBytes); err != nil {
		return err
	}
	return l.fillSegment(l.tail(), disk.CreateFile)
}
