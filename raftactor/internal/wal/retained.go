package wal

import (
	"path"
	"slices"

	"troupe/proto"
	"troupe/raftactor/disk"
)

// segmentFor returns the position of the last segment that began at or before an index, or -1. The log's entries from
// that index on were all written to this segment or a later one.
func segmentFor(segments []segment, index proto.Index) int {
	for i, s := range slices.Backward(segments) {
		if s.first <= index {
			return i
		}
	}
	return -1
}

// SegmentsFrom returns how many of the newest segments a Reader needs for the entries after an index, or all of them if
// the log does not reach back that far.
func (l *Log) SegmentsFrom(index proto.Index) int {
	if i := segmentFor(l.segments, index); i >= 0 {
		return len(l.segments) - i
	}
	return l.Segments() - max(0, segmentFor(l.released, index))
}

// loadNewest loads a log without the old segments that are only retained for a Reader. They become its released
// segments, as do those before a gap.
func loadNewest(d disk.Disk, dir string, omit omission) (*Log, *Recovered, error) {
	all, err := listAllSegments(d, dir)
	if err != nil {
		return nil, nil, err
	}
	run := lastRun(all)
	omit.newestSnapshot = newestSnapshot(d, dir, run)
	skipped := max(0, min(segmentFor(run, omit.newestSnapshot), len(run)-openSegmentsMin))
	needed := run[skipped:]
	log, recovered, err := loadSegments(d, dir, needed, omit)
	if err != nil || recovered.Start.Index < omit.newestSnapshot {
		// The newest snapshot record is not valid, or the log is damaged.
		if err := closeSegments(needed); err != nil {
			return nil, nil, err
		}
		needed, omit.newestSnapshot = run, 0
		log, recovered, err = loadSegments(d, dir, needed, omit)
	}
	if err == nil {
		log.released = slices.Clone(all[:len(all)-len(needed)])
	}
	return log, recovered, err
}

// newestSnapshot returns the index of the newest snapshot record, or 0. It verifies nothing.
func newestSnapshot(d disk.Disk, dir string, segments []segment) proto.Index {
	for _, s := range slices.Backward(segments) {
		if index, ok := newestSnapshotIn(d, path.Join(dir, s.name())); ok {
			return index
		}
	}
	return 0
}

// newestSnapshotIn returns the highest index among a segment's snapshot records, up to the first unreadable frame.
func newestSnapshotIn(d disk.Disk, name string) (index proto.Index, found bool) {
	file, err := d.Open(name)
	if err != nil {
		return 0, false
	}
	defer func() { _ = file.Close() }()
	scanner, err := newSegmentScanner(file, name, true)
	if err != nil {
		return 0, false
	}
	for {
		raw, frame, v, err := scanner.next()
		if err != nil || v != frameFound {
			return index, found
		}
		if raw.kind == recordSnapshot {
			if r, err := decodeSnapshotRecord(raw.data); err == nil {
				index, found = max(index, r.Index), true
			}
		}
		scanner.advance(frame)
	}
}
