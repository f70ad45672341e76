package recovery

import (
	"errors"
	"path"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/disk"
	"troupe/raftactor/disktest"
	"troupe/raftactor/internal/fixture"
	"troupe/raftactor/internal/membership"
	"troupe/raftactor/internal/rafterr"
	"troupe/raftactor/internal/wal"
	"troupe/raftactor/waltest"
)

func TestSnapshotConfIsWrong(t *testing.T) {
	// Entries 1 to 3 add the members 1 to 3.
	entries := membership.BootstrapEntries(fixture.Membership(1, 2, 3).Members)
	for name, c := range map[string]struct {
		recorded *raftpb.ConfState
		applied  proto.Index
		members  *proto.Membership
		wrong    bool
	}{
		"equal":              {&raftpb.ConfState{Voters: []uint64{1}}, 1, fixture.Membership(1), false},
		"added since":        {&raftpb.ConfState{Voters: []uint64{1}}, 3, fixture.Membership(1, 2, 3), false},
		"another cluster's":  {&raftpb.ConfState{Voters: []uint64{9}}, 1, fixture.Membership(1), true},
		"too few":            {&raftpb.ConfState{Voters: []uint64{1}}, 1, fixture.Membership(1, 4), true},
		"too few, one added": {&raftpb.ConfState{Voters: []uint64{1}}, 2, fixture.Membership(1, 2, 4), true},
		"promoted": {&raftpb.ConfState{Voters: []uint64{1}, Learners: []uint64{4}}, 1, fixture.Membership(1, 4),
			true},
		"not applied yet": {&raftpb.ConfState{Voters: []uint64{1}}, 1, fixture.Membership(1, 2), true},
	} {
		start := wal.SnapshotRecord{Index: 1, Term: 1, ConfState: c.recorded}
		for _, r := range []*wal.Recovered{
			{Start: start, After: 1, Entries: entries[1:]},
			{Start: start, After: 3, OmittedChanges: entries},
		} {
			if got := SnapshotConfIsWrong(r, membership.DatabaseState{Index: c.applied, Membership: c.members}); got != c.wrong {
				t.Errorf("%s, entries after %d: got %v", name, r.After, got)
			}
		}
	}
}

// The database is at the old snapshot, at the commit index, or beyond it as etcd can leave it.
func TestSnapshotAtStart_KeepsLaterEntries(t *testing.T) {
	for applied := proto.Index(1); applied <= 3; applied++ {
		d, dir := disk.OS(), t.TempDir()
		log, err := wal.Create(d, dir+"/wal", wal.LogMeta{Member: 1, Cluster: 2})
		if err != nil {
			t.Fatal(err)
		}
		err = errors.Join(log.Append(fixture.LogState(1, 1, 2),
			membership.BootstrapEntries(fixture.Membership(1, 2, 3, 4).Members)),
			log.AppendSnapshot(wal.SnapshotRecord{Index: 1, Term: 1, ConfState: &raftpb.ConfState{Voters: []uint64{9}}}),
			log.Close())
		log, r, openErr := wal.Open(d, dir+"/wal", wal.Options{})
		if err := errors.Join(err, openErr); err != nil {
			t.Fatal(err)
		}
		db := membership.DatabaseState{Index: applied, Membership: fixture.Membership(1, 5)}
		err = errors.Join(SnapshotAtStart(d, dir, log, r, db), log.Close())
		r, openErr = wal.Inspect(d, dir+"/wal", 0)
		file, fileErr := waltest.NewestSnapFile(d, dir)
		if err := errors.Join(err, openErr, fileErr); err != nil {
			t.Fatal(err)
		}
		if r.Start.Index != applied || r.Start.Term != 1 || r.Last() != 4 || SnapshotConfIsWrong(r, db) ||
			!SameMembers(file.GetMetadata().GetConfState(), membership.ConfStateOf(db.Membership)) {
			t.Errorf("database at %d: start %+v, last index %d, file %v", applied, r.Start, r.Last(), file.GetMetadata())
		}
	}
}

// A WAL that lost its tail can start a member only if it still reaches the database's index.
func TestCheckRecovered_TruncatedWAL(t *testing.T) {
	const dir = "/member/wal"
	d := disktest.New(1)
	d.SetSegmentBytes(1024)
	log, err := wal.Create(d, dir, wal.LogMeta{Member: 0x8211f1d0f64f3269, Cluster: 0xef37ad9dc622a7c4})
	if err != nil {
		t.Fatal(err)
	}
	log.UseSpares(true)
	for index := range uint64(8) {
		if err := log.Append(fixture.LogState(1, 1, index),
			[]*raftpb.Entry{fixture.LogEntry(1, index+1, []byte("x"))}); err != nil {
			t.Fatal(err)
		}
	}
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}
	name := path.Join(dir, "0000000000000000-0000000000000000.wal")
	content, err := d.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	for size := 200; size < len(content); size++ {
		if err := d.WriteFile(name, content[:size]); err != nil {
			t.Fatal(err)
		}
		r, err := wal.Inspect(d, dir, 0)
		if err == nil {
			err = CheckRecovered(r, r.Last(), fixture.Membership(1))
		}
		if err != nil {
			t.Fatalf("size %d: %v", size, err)
		}
		if err := CheckRecovered(r, r.Last()+1, fixture.Membership(1)); !errors.Is(err, rafterr.ErrFileAheadOfLog) {
			t.Fatalf("size %d, database ahead: %v", size, err)
		}
	}
}
