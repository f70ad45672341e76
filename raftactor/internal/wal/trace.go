package wal

import (
	"errors"
	"fmt"
	"math"
	"path"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/disk"
)

// Traced describes which range of its cluster's entries a log has recorded.
type Traced struct {
	// Purged is the index up to which segments have been deleted, or 0.
	Purged proto.Index
	// Installed is the index of the last snapshot that came from a leader or a restore, or 0. That snapshot has replaced
	// the entries before it.
	Installed proto.Index
	Last      proto.Index
	// IdentitiesNoted means that the last troupe to run on the log was 0.6.0 or later, as its SyncPointFile shows.
	IdentitiesNoted bool
}

// Trace reads the segments after the last gap in their numbers, which are normally all segments. It calls visit with
// each entry, including entries that a later entry overwrites. It takes no lock, so the caller may have the log open,
// but nobody may be writing to the log.
func Trace(d disk.Disk, dir string, visit func(*raftpb.Entry)) (_ Traced, err error) {
	segments, err := listSegments(d, dir)
	if err != nil {
		return Traced{}, err
	}
	if len(segments) == 0 {
		return Traced{}, fmt.Errorf("%w: %s", ErrMissing, dir)
	}
	defer func() { err = errors.Join(err, closeSegments(segments)) }()
	for i := range segments {
		file, err := d.Open(path.Join(dir, segments[i].name()))
		if err != nil {
			return Traced{}, fmt.Errorf("open a segment: %w", err)
		}
		segments[i].file = file
	}
	reader := logReader{dir: dir, collect: newLogCollector(segments[0].first), visit: visit}
	reader.collect.omission = omission{applied: math.MaxUint64}
	recovered, err := reader.read(segments)
	if err != nil {
		return Traced{}, err
	}
	writer, point, err := readSyncPoint(d, dir)
	return Traced{Purged: reader.collect.floor, Installed: reader.collect.skippedTo, Last: recovered.Last(),
		IdentitiesNoted: writer == recovered.Meta && !point.unidentified}, err
}
