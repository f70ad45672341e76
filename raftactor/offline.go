package raftactor

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
)

// InspectLog reads a WAL as OpenLogBehind does, but writes nothing: Repaired means that a start would cut off its tail.
func InspectLog(d Disk, dir string, applied proto.Index) (*Recovered, error) {
	segments, err := listSegments(d, dir)
	if err != nil {
		return nil, err
	}
	if len(segments) == 0 {
		return nil, fmt.Errorf("%w: %s", ErrLogMissing, dir)
	}
	if err := openSegments(d, dir, segments); err != nil {
		return nil, err
	}
	reader := logReader{dir: dir, collect: newLogCollector(segments[0].first)}
	reader.collect.applied = applied
	r, err := reader.read(segments)
	if err := errors.Join(err, closeSegments(segments)); err != nil {
		return nil, err
	}
	r.Repaired = reader.torn
	return r, nil
}

// CreateRestoredLog writes the WAL and the .snap file of a member that is restored from a backup: the bootstrap entries
// of the new cluster, covered by a snapshot so that later members receive the database. It returns that snapshot and
// the records that the database's members bucket must hold. members must not be empty.
func CreateRestoredLog(d Disk, walDir, snapDir string, meta LogMeta, members []proto.Member) (SnapshotRecord,
	[]proto.BucketWrite, error) {
	membership, index := &proto.Membership{Members: members}, uint64(len(members))
	start := SnapshotRecord{Index: proto.Index(index), Term: 1, ConfState: ConfStateOf(membership)}
	err := SaveSnapFile(d, snapDir, &raftpb.Snapshot{
		Data:     encodeV2Members(membership, index),
		Metadata: &raftpb.SnapshotMetadata{Index: &index, Term: new(uint64(1)), ConfState: start.ConfState},
	})
	if err != nil {
		return start, nil, err
	}
	log, err := CreateLog(d, walDir, meta)
	if err != nil {
		return start, nil, err
	}
	hard := &raftpb.HardState{Term: new(uint64(1)), Vote: new(start.ConfState.Voters[0]), Commit: &index}
	if err = log.Append(hard, bootstrapEntries(members)); err == nil {
		err = log.AppendSnapshot(start)
	}
	writes := make([]proto.BucketWrite, len(members))
	for i := range members {
		writes[i] = memberWrite(&members[i])
	}
	return start, writes, errors.Join(err, log.Close())
}
