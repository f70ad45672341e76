package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"path"

	"troupe/raftactor/disk"
)

// This file recognizes corruption at the end of a log that has destroyed no record.

// nextFrame searches for the next frame, starting at the aligned offset from. It returns the first offset with a
// valid length word and a record header that matches it, or the size of the file if there is none.
func (s *segmentScanner) nextFrame(from int64) (int64, error) {
	for ; from+frameWordBytes < s.size; from += frameAlignment {
		b, err := s.bytes(from, min(frameWordBytes+recordHeaderMax, s.size-from))
		if err != nil {
			return 0, err
		}
		size, _, err := frameSizes(binary.LittleEndian.Uint64(b))
		if err != nil {
			continue
		}
		if _, _, err := parseHeader(b[frameWordBytes:], size); err == nil {
			return from, nil
		}
	}
	return s.size, nil
}

// onlyForeignBytes reports whether nothing from the scanner's offset on resembles a record. That happens when a file
// system exposes the blocks of a deleted file. A corrupt record, in contrast, still has a valid length word or a
// valid header, or is followed by another record.
func (s *segmentScanner) onlyForeignBytes() (bool, error) {
	b, err := s.bytes(s.offset, min(frameWordBytes+recordHeaderMax, s.size-s.offset))
	if err != nil || len(b) < frameWordBytes {
		return false, err
	}
	if _, _, err := frameSizes(binary.LittleEndian.Uint64(b)); err == nil {
		return false, nil
	}
	header := b[frameWordBytes:]
	if len(header) > 2 && header[0] == recordTagType && header[2] == recordTagCRC {
		return false, nil
	}
	next, err := s.nextFrame(s.offset)
	return next == s.size, err
}

// splitEmpty separates the trailing segments that are empty or hold only zeros from the other segments. The first
// segment always counts as used.
func splitEmpty(d disk.Disk, dir string, all []segment) (used, empty []segment, _ error) {
	n := len(all)
	for ; n > 1; n-- {
		zero, err := isEmpty(d, path.Join(dir, all[n-1].name()))
		if err != nil {
			return nil, nil, err
		}
		if !zero {
			break
		}
	}
	return all[:n:n], all[n:], nil
}

func isEmpty(d disk.Disk, name string) (bool, error) {
	file, err := d.Open(name)
	if err != nil {
		return false, fmt.Errorf("open a segment: %w", err)
	}
	defer func() { _ = file.Close() }() // the file is only read
	scanner, err := newSegmentScanner(file, name, true)
	if err != nil {
		return false, err
	}
	return scanner.zeros(0, scanner.size)
}

// ignoreEmpty accepts the empty segments that follow the log's last used segment, if they provably never held a record.
// Otherwise it returns a LogDamage. The proof is that the last used segment is not torn and still ends in preallocated
// zeros, because a segment is truncated to its content before the next segment gets its name.
func (l *Log) ignoreEmpty(empty []segment, r *Recovered) error {
	for _, s := range empty {
		size, err := l.tail().file.Size()
		if err != nil {
			return err
		}
		damage := &LogDamage{File: path.Join(l.dir, s.name()), Reason: "the segment is empty"}
		if size == l.offset || r.Repaired {
			return damage
		}
		r.Harmless = append(r.Harmless, damage)
	}
	l.empty = empty
	return nil
}

// removeEmpty deletes the segments that ignoreEmpty has accepted.
func (l *Log) removeEmpty() (err error) {
	for _, s := range l.empty {
		err = errors.Join(err, l.disk.Remove(path.Join(l.dir, s.name())))
	}
	if err != nil {
		return fmt.Errorf("remove an empty segment: %w", err)
	}
	return nil
}
