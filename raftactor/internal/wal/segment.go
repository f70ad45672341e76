package wal

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strconv"
	"strings"

	"troupe/proto"
	"troupe/raftactor/disk"
)

const (
	segmentSuffix = ".wal"
	brokenSuffix  = ".broken"
	// segmentNameDigits is the width of each of the two numbers in a segment's name.
	segmentNameDigits = 16
)

// segment is one file of the log.
type segment struct {
	// number counts the segments of the log from 0.
	number uint64
	// first was the next entry index when the segment was created.
	first proto.Index
	// file is open, and locked, while the segment may be needed; nil once it was released.
	file disk.File
}

// name returns the file name: both numbers in hex, so that names sort as the segments do.
func (s *segment) name() string {
	return fmt.Sprintf("%0*x-%0*x%s", segmentNameDigits, s.number, segmentNameDigits, uint64(s.first), segmentSuffix)
}

// parseSegmentName reads a segment's name; ok is false for any other file.
func parseSegmentName(name string) (s segment, ok bool) {
	number, first, ok := parseNumberedName(name, segmentSuffix)
	s = segment{number: number, first: proto.Index(first)}
	return s, ok && s.name() == name
}

// parseNumberedName reads the two hex numbers in the name of a segment or a .snap file.
func parseNumberedName(name, suffix string) (first, second uint64, ok bool) {
	base, ok := strings.CutSuffix(name, suffix)
	if !ok || len(base) != 2*segmentNameDigits+1 || base[segmentNameDigits] != '-' {
		return 0, 0, false
	}
	first, firstErr := strconv.ParseUint(base[:segmentNameDigits], 16, 64)
	second, secondErr := strconv.ParseUint(base[segmentNameDigits+1:], 16, 64)
	return first, second, firstErr == nil && secondErr == nil
}

// nextSegmentTemporary names the file a segment is prepared as. Two names alternate, as in etcd, which opens the next
// one while the last may not have been renamed yet; a left-over is overwritten.
func nextSegmentTemporary(number uint64) string { return strconv.FormatUint(number%2, 10) + ".tmp" }

// listSegments returns the last run of consecutively numbered segments, or none for a missing directory. A crash during
// Purge can leave older segments before a gap. Replay decides whether the run is sufficient.
func listSegments(d disk.Disk, dir string) ([]segment, error) {
	all, err := listAllSegments(d, dir)
	return lastRun(all), err
}

// listAllSegments returns the segments in dir, oldest first.
func listAllSegments(d disk.Disk, dir string) ([]segment, error) {
	names, err := d.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list the log: %w", err)
	}
	var all []segment
	for _, name := range names {
		if s, ok := parseSegmentName(name); ok {
			all = append(all, s)
		}
	}
	return all, nil
}

// lastRun returns the segments after the last gap in their numbers.
func lastRun(all []segment) []segment {
	for i := len(all) - 1; i > 0; i-- {
		if all[i].number != all[i-1].number+1 {
			return all[i:]
		}
	}
	return all
}

// Exists reports whether dir holds at least one segment.
func Exists(d disk.Disk, dir string) (bool, error) {
	segments, err := listSegments(d, dir)
	return len(segments) > 0, err
}

// openSegments opens and locks every segment, so that no other process writes during reading or repair.
func openSegments(d disk.Disk, dir string, segments []segment) error {
	for i := range segments {
		name := path.Join(dir, segments[i].name())
		file, err := d.Open(name)
		if err != nil {
			return errors.Join(fmt.Errorf("open a segment: %w", err), closeSegments(segments))
		}
		segments[i].file = file
		if err := file.Lock(); err != nil {
			return errors.Join(err, closeSegments(segments))
		}
	}
	return nil
}

// closeSegments closes and thereby unlocks the segments.
func closeSegments(segments []segment) error {
	var first error
	for i := range segments {
		if segments[i].file == nil {
			continue
		}
		first = cmp.Or(first, segments[i].file.Close())
		segments[i].file = nil
	}
	return first
}

// segmentSizer lets a simulated disk choose small segments, so that crash tests cover many cuts quickly.
type segmentSizer interface {
	// SegmentBytes is the size at which a segment is cut, in bytes.
	SegmentBytes() int64
}

// segmentBytesOf returns the segment size to use on d.
func segmentBytesOf(d disk.Disk) int64 {
	if s, ok := d.(segmentSizer); ok {
		return s.SegmentBytes()
	}
	return segmentBytes
}
