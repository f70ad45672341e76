package wal

import (
	"errors"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/raftactor/disktest"
)

// A segment is named after the entry that was next when it was cut. If a new leader then overwrites the uncommitted
// tail, the oldest segment that a purge leaves can have a higher index in its name than the last snapshot.
func TestOpen_SnapshotBelowTheNameOfTheOldestSegment(t *testing.T) {
	d := disktest.New(1)
	log, err := Create(d, "/wal", LogMeta{Member: 1, Cluster: 1})
	if err != nil {
		t.Fatal(err)
	}
	write := func(term, first, last, commit uint64) error {
		var entries []*raftpb.Entry
		for index := first; index <= last; index++ {
			entries = append(entries, &raftpb.Entry{Term: &term, Index: new(index)})
		}
		return errors.Join(log.Append(&raftpb.HardState{Term: &term, Commit: &commit}, entries), log.Sync())
	}
	snapshot := SnapshotRecord{Index: 8, Term: 2, ConfState: &raftpb.ConfState{Voters: []uint64{1, 2, 3}}}
	if err := errors.Join(
		write(1, 1, 20, 2), log.cut(),
		write(1, 21, 22, 2), write(2, 3, 5, 5), log.cut(),
		write(2, 6, 10, 9), log.AppendSnapshot(snapshot), log.Release(snapshot.Index), log.Purge(2), log.Close(),
	); err != nil {
		t.Fatal(err)
	}
	if segments, err := listSegments(d, "/wal"); err != nil || segments[0].first != 21 {
		t.Fatalf("segments %+v (%v), want the oldest to be named after entry 21", segments, err)
	}
	_, r, err := Open(d, "/wal", Options{})
	if err != nil {
		t.Fatal(err)
	}
	if r.Start.Index != 8 || r.After != 8 || r.AfterTerm != 2 || r.Last() != 10 {
		t.Errorf("recovered %+v, want snapshot 8 and entries 9 and 10", r)
	}
}
