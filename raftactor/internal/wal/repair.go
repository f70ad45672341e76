package wal

import (
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"syscall"

	"troupe/raftactor/disk"
)

// resume prepares the last segment for appending, and syncs everything that Open has read. torn means that the
// segment's tail must be truncated. uncopied is true if the disk was too full to keep a copy of the torn segment.
func (l *Log) resume(torn bool) (uncopied bool, err error) {
	if err := l.recoverSpare(); err != nil {
		return false, err
	}
	if err := l.removeEmpty(); err != nil {
		return false, err
	}
	if torn {
		if uncopied, err = l.repairTail(); err != nil {
			return false, err
		}
	}
	if err := l.reserveTail(); err != nil {
		return false, err
	}
	if err := l.rewriteUnsynced(); err != nil {
		return false, err
	}
	if err := l.tail().file.Sync(disk.Open); err != nil {
		return false, err
	}
	if err := l.disk.SyncDir(l.dir, disk.OpenDir); err != nil {
		return false, err
	}
	return uncopied, l.disk.SyncDir(path.Dir(l.dir), disk.OpenParent)
}

// rewriteUnsynced rewrites the records of the last segment that follow the last position known to be synced, which
// SyncPointFile records. If that file has no position for this segment, it rewrites all records of the segment.
//
// Suppose the sync of entry 7 has failed, and the member has exited. Linux keeps those pages readable, but has marked
// them clean, so another sync does not write them. A start that only synced would go on to acknowledge entries 8 and
// 9, and a reboot would then reveal a hole before them. Earlier segments have no such pages, because a segment is
// synced before the next one begins.
func (l *Log) rewriteUnsynced() error {
	_, point, err := readSyncPoint(l.disk, l.dir)
	if err != nil {
		return err
	}
	tail, from := l.tail(), int64(0)
	if point.segment == tail.number && point.identities[0] == l.identities[0] {
		from = point.offset
	}
	if from >= l.offset {
		return nil
	}
	records := io.NewSectionReader(tail.file, from, l.offset-from)
	buffer := make([]byte, min(records.Size(), readWindowBytes))
	if _, err := io.CopyBuffer(io.NewOffsetWriter(tail.file, from), records, buffer); err != nil {
		return fmt.Errorf("write the last records of %s again: %w", tail.name(), err)
	}
	return l.checkTailUnchanged()
}

// errTailChanged wraps EIO, so that the start treats it as an I/O error and reads the log again.
var errTailChanged = fmt.Errorf("it has lost records since it was read: %w", syscall.EIO)

// checkTailUnchanged verifies the records of the last segment after rewriteUnsynced. Linux may drop clean pages at
// any time. If it dropped unsynced pages after Open read them and before they were rewritten, the rewrite has copied
// zeros in their place.
func (l *Log) checkTailUnchanged() error {
	s, err := newSegmentScanner(l.tail().file, path.Join(l.dir, l.tail().name()), true)
	if err != nil {
		return err
	}
	var chain logReader
	for s.offset < l.offset {
		raw, frame, v, err := s.next()
		if _, failed := errors.AsType[*ReadFailure](err); failed {
			return err
		}
		if err != nil || v != frameFound || chain.checkSum(raw, s.offset == 0) != nil {
			return &ReadFailure{File: s.path, Offset: s.offset, Length: l.offset - s.offset, Err: errTailChanged}
		}
		s.advance(frame)
	}
	return nil
}

// repairTail copies the last segment to a .broken file, and truncates the segment's torn tail. The tail was never
// acknowledged, so on a full disk the copy is skipped, and uncopied is true.
func (l *Log) repairTail() (uncopied bool, err error) {
	tail := l.tail()
	name := path.Join(l.dir, tail.name())
	size, err := tail.file.Size()
	if err != nil {
		return false, fmt.Errorf("size of %s: %w", name, err)
	}
	err = copyFile(l.disk, tail.file, name+brokenSuffix, size)
	if disk.Full(err) {
		uncopied, err = true, l.disk.RemoveAll(name+brokenSuffix)
	}
	if err != nil {
		return false, fmt.Errorf("keep a copy of the torn segment: %w", err)
	}
	if err := tail.file.Truncate(l.offset); err != nil {
		return false, fmt.Errorf("cut off the torn tail: %w", err)
	}
	return uncopied, nil
}

// reserveTail preallocates the rest of the last segment, which may have lost its preallocation by being copied or
// truncated. If no next segment has been prepared, the last segment must also hold Space.Reserve, the space kept for
// elections and deletions, even if that takes it beyond the usual size. On a full disk, reserveTail tries smaller
// sizes.
func (l *Log) reserveTail() error {
	size, err := l.tail().file.Size()
	if err != nil {
		return fmt.Errorf("size of %s: %w", l.tail().name(), err)
	}
	whole := max(l.segmentBytes, size)
	choices := []int64{max(whole, l.reserveEnd()), whole, l.reserveEnd()}
	if l.spare != nil {
		choices = []int64{whole, l.offset}
	}
	for _, l.reserved = range slices.Compact(choices) {
		err = l.tail().file.Preallocate(l.reserved)
		if !disk.Full(err) {
			break
		}
	}
	if disk.Full(err) {
		return fmt.Errorf("%w: the log has no room for what a start must write: free %d bytes on the disk of %s (%w)",
			ErrNoSpace, l.segmentBytes, l.dir, err)
	}
	if err != nil {
		return fmt.Errorf("preallocate: %w", err)
	}
	return nil
}

// copyFile copies the first size bytes of a file to a new one and syncs it.
func copyFile(d disk.Disk, from disk.File, to string, size int64) error {
	file, err := d.Create(to)
	if err != nil {
		return err
	}
	err = copyBytes(from, file, size)
	if err == nil {
		err = file.Sync(disk.Broken)
	}
	return errors.Join(err, file.Close())
}

func copyBytes(from, to disk.File, size int64) error {
	buf := make([]byte, min(size, readWindowBytes))
	for offset := int64(0); offset < size; {
		part := buf[:min(int64(len(buf)), size-offset)]
		if n, err := from.ReadAt(part, offset); n < len(part) {
			return err
		}
		if !allZero(part) {
			if _, err := to.WriteAt(part, offset); err != nil {
				return err
			}
		}
		offset += int64(len(part))
	}
	return to.Truncate(size)
}
