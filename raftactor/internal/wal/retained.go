package wal

import (
	"errors"
	"fmt"
	"path"
	"slices"

	"troupe/proto"
	"troupe/raftactor/disk"
)

// segmentFor returns the position in segments of the last segment that began at or before index, or -1. All entries
// from that index on were written to this segment or a later one.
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

// load reads the segments that a start needs, and at least the newest segmentsMin segments. Older segments are not
// loaded, and go into Log.released, which means that a Reader may use them and Purge may delete them. The segments
// before a gap in the sequence numbers go there too, only to be purged.
func load(d disk.Disk, dir string, omit omission, segmentsMin int) (*Log, *Recovered, error) {
	all, err := listAllSegments(d, dir)
	if err != nil {
		return nil, nil, err
	}
	all, empty, err := splitEmpty(d, dir, all)
	if err != nil {
		return nil, nil, err
	}
	log, recovered, err := loadRun(d, dir, lastRun(all), omit, segmentsMin)
	if err != nil {
		return nil, nil, err
	}
	if err := log.ignoreEmpty(empty, recovered); err != nil {
		return nil, nil, errors.Join(err, closeSegments(log.segments))
	}
	log.released = slices.Clone(all[:len(all)-len(log.segments)])
	log.extent.endAt(recovered.Last(), recovered.TermAt(recovered.Last()))
	log.extent.dropThrough(max(recovered.Installed.Index, lastRun(all)[0].before()))
	return log, recovered, nil
}

// loadRun loads the newest segments of run, which is a series of consecutive segments. If it finds corruption, it tries
// again with only the segments that a purge after the newest snapshot would leave. If these are corrupt too, or the
// newest snapshot record turns out not to be valid, it loads all of run.
func loadRun(d disk.Disk, dir string, run []segment, omit omission, segmentsMin int) (*Log, *Recovered, error) {
	var err error
	if omit.newestSnapshot, err = newestSnapshot(d, dir, run); err != nil {
		return nil, nil, err
	}
	obsolete := max(0, segmentFor(run, omit.newestSnapshot))
	skipped := max(0, min(obsolete, len(run)-segmentsMin))
	log, recovered, err := loadSegments(d, dir, run[skipped:], omit)
	if damage, ok := errors.AsType[*LogDamage](err); ok && skipped < obsolete {
		log, recovered, err = loadSegments(d, dir, run[obsolete:], omit)
		if err == nil {
			recovered.Harmless = append(recovered.Harmless, damage)
		}
	}
	if err == nil && recovered.Start.Index >= omit.newestSnapshot {
		return log, recovered, nil
	}
	if err != nil && !errors.Is(err, ErrDamaged) {
		return nil, nil, err
	}
	// The newest snapshot record is not valid, or the log is damaged.
	if err := closeSegments(run); err != nil {
		return nil, nil, err
	}
	omit.newestSnapshot = 0
	return loadSegments(d, dir, run, omit)
}

// newestSnapshot returns the index of the newest snapshot record, or 0. It checks neither the record's checksum nor
// that a hard state commits it.
func newestSnapshot(d disk.Disk, dir string, segments []segment) (proto.Index, error) {
	for _, s := range slices.Backward(segments) {
		if index, found, err := newestSnapshotIn(d, path.Join(dir, s.name())); found || err != nil {
			return index, err
		}
	}
	return 0, nil
}

// newestSnapshotIn returns the highest index among a segment's snapshot records, up to the first invalid frame.
func newestSnapshotIn(d disk.Disk, name string) (index proto.Index, found bool, _ error) {
	file, err := d.Open(name)
	if err != nil {
		return 0, false, fmt.Errorf("open a segment: %w", err)
	}
	defer func() { _ = file.Close() }()
	scanner, err := newSegmentScanner(file, name, true)
	if err != nil {
		return 0, false, err
	}
	for {
		raw, frame, v, err := scanner.next()
		if errors.Is(err, ErrDamaged) {
			return index, found, nil
		}
		if err != nil || v != frameFound {
			return index, found, err
		}
		if raw.kind == recordSnapshot {
			if r, err := decodeSnapshotRecord(raw.data); err == nil {
				index, found = max(index, r.Index), true
			}
		}
		scanner.advance(frame)
	}
}
