package walmatch

import (
	"cmp"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/cmd/internal/findings"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/disk"
	"troupe/storeactor"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

var (
	foundAt = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)
	self    = findings.Owner{Member: 1, Cluster: 7}
	// zeroedPage is a finding at index 20, as 0.6.0 stores it.
	zeroedPage = proto.Finding{Kind: proto.DatabaseDamaged, Evidence: `{"unlocated":{"sound":[1],"index":20}}`}
)

type smallSegments struct{ disk.Disk }

func (smallSegments) SegmentBytes() int64 { return 4 << 10 }

// files describes the directory of the member self. By default its WAL has the entries 1 to 60 of a cluster that was
// founded before foundAt, and troupe 0.5 has run on it last.
type files struct {
	last, installed, joined, promoted uint64
	// applied is the database's index, if that is not last.
	applied uint64
	// younger means that the cluster was founded after foundAt.
	younger, purged, hasRemoved, restored, noted bool
}

func (f files) entry(t *testing.T, index uint64) *raftpb.Entry {
	started := foundAt.Add(-time.Hour)
	if f.younger || index > 20 {
		started = foundAt.Add(time.Minute)
	}
	e := &raftpb.Entry{Index: &index, Term: new(uint64(2))}
	var content protobuf.Message = &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: make([]byte, 500)},
		Header: &pb.RequestHeader{ID: 5<<48 | uint64(started.UnixMilli())%(1<<40)<<8 | index}}
	switch index {
	case f.joined:
		e.Type = raftpb.EntryConfChange.Enum()
		content = &raftpb.ConfChange{Type: raftpb.ConfChangeAddLearnerNode.Enum(), NodeId: new(uint64(self.Member)),
			Context: []byte(`{"id":1,"isLearner":true}`)}
	case f.promoted:
		e.Type = raftpb.EntryConfChange.Enum()
		content = &raftpb.ConfChange{Type: raftpb.ConfChangeAddNode.Enum(), NodeId: new(uint64(self.Member)),
			Context: []byte(`{"id":1,"isPromote":true}`)}
	}
	var err error
	e.Data, err = protobuf.Marshal(content)
	must(t, err)
	return e
}

func (f files) writeWAL(t *testing.T, d Dir) {
	log, err := raftactor.CreateLog(d.Disk, d.WALDir(), raftactor.LogMeta{Member: self.Member, Cluster: self.Cluster})
	must(t, err)
	if f.noted {
		must(t, log.RecordSyncs())
	}
	snapshot := func(index uint64) raftactor.SnapshotRecord {
		return raftactor.SnapshotRecord{Index: proto.Index(index), Term: 2, ConfState: &raftpb.ConfState{Voters: []uint64{1}}}
	}
	for index := uint64(1); index <= f.last; index++ {
		state := &raftpb.HardState{Term: new(uint64(2)), Commit: &index}
		switch {
		case index == f.installed:
			must(t, log.AppendSnapshotWithState(snapshot(index), state))
		case index > f.installed || index+3 < f.installed:
			must(t, log.Append(state, []*raftpb.Entry{f.entry(t, index)}), log.Flush())
		}
	}
	must(t, log.AppendSnapshot(snapshot(f.last)))
	if f.purged {
		must(t, log.Release(proto.Index(f.last)), log.Purge(2))
	}
	must(t, log.Sync(), log.Close())
}

func (f files) writeDatabase(t *testing.T, d Dir) {
	must(t, d.Disk.MakeDir(d.Snap()))
	db, err := storeactor.OpenBoltFile(d.Database(), storeactor.BoltOptions{AddressBytes: 1, NoSync: true})
	must(t, err)
	must(t, db.Close())
	writes := []proto.BucketWrite{
		{Bucket: proto.BucketMembers, Key: []byte("1"), Value: []byte(`{"id":1,"name":"m"}`)},
		{Bucket: proto.BucketCluster, Key: []byte("clusterVersion"), Value: []byte("3.7.0")},
	}
	if f.hasRemoved {
		writes = append(writes,
			proto.BucketWrite{Bucket: proto.BucketMembersRemoved, Key: []byte("2"), Value: []byte("removed")})
	}
	position := storeactor.SnapshotInfo{Index: proto.Index(cmp.Or(f.applied, f.last)), Term: 2}
	if f.restored {
		position = storeactor.SnapshotInfo{Index: 1, Term: 1}
	}
	_, err = storeactor.ResetDatabase(d.Database(), position, writes, 0)
	must(t, err)
}

func (f files) write(t *testing.T) Dir {
	f.last = cmp.Or(f.last, 60)
	d := Dir{Disk: smallSegments{disk.OS()}, Data: t.TempDir()}
	f.writeDatabase(t, d)
	f.writeWAL(t, d)
	return d
}

func store(t *testing.T, d Dir, f proto.Finding, owner findings.Owner) {
	t.Helper()
	must(t, findings.Update(d.Disk, d.Data, func(l findings.List) findings.List { return l.WithOwned(f, owner, foundAt) }))
}

func TestFindings_CountUnlessTheFilesShowAnotherOrigin(t *testing.T) {
	const counts = ""
	for name, c := range map[string]struct {
		files files
		// owned and ownerless are what rules out a finding of self, and one of 0.6.0.
		owned, ownerless string
	}{
		"a tool has written":                {files{last: 20}, counts, counts},
		"the evidence names the next index": {files{last: 19}, counts, counts},
		"0.5.0 has served the damage":       {files{joined: 3, hasRemoved: true}, counts, counts},
		"it was promoted meanwhile":         {files{promoted: 30}, counts, counts},
		"it has served for long":            {files{purged: true}, counts, counts},
		"an earlier snapshot":               {files{installed: 10}, counts, counts},
		"a snapshot that is not installed":  {files{installed: 30, applied: 20}, counts, counts},
		"the damage has lowered the index":  {files{applied: 5}, counts, counts},
		"the WAL has lost its end":          {files{last: 10, applied: 20}, counts, counts},

		"a repair from the log":       {files{joined: 25, promoted: 30}, counts, "joined later"},
		"a repair long ago":           {files{purged: true, hasRemoved: true}, counts, "no longer shows"},
		"a leader's snapshot":         {files{installed: 30}, "snapshot", "snapshot"},
		"a restore":                   {files{restored: true}, "restored", "restored"},
		"a restore that has served":   {files{younger: true}, "begun later", "begun later"},
		"a backup of the directory":   {files{last: 10}, "earlier copy", "earlier copy"},
		"another member's sound file": {files{noted: true}, "checked copy", "checked copy"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := c.files.write(t)
			for owner, want := range map[findings.Owner]string{
				self: c.owned, {}: c.ownerless, {Member: 2, Cluster: 7}: "another member's", {Member: 1, Cluster: 8}: "another",
			} {
				store(t, d, zeroedPage, owner)
				own, outdated, err := d.Findings()
				must(t, err)
				if len(own)+len(outdated) != 1 || (want == counts) != (len(own) == 1) ||
					want != counts && !strings.Contains(outdated[0].Because, want) {
					t.Errorf("owner %v: want %q, got %+v and %+v", owner, want, own, outdated)
				}
			}
		})
	}
}

func TestFindings_CountWhereTheFilesShowNothing(t *testing.T) {
	for name, lose := range map[string]func(Dir) error{
		"no WAL":             func(d Dir) error { return os.RemoveAll(d.WALDir()) },
		"a damaged database": func(d Dir) error { return os.Truncate(d.Database(), 9000) },
	} {
		d := files{}.write(t)
		store(t, d, zeroedPage, self)
		must(t, lose(d))
		if own, _, err := d.Findings(); err != nil || len(own) != 1 {
			t.Errorf("%s: %v, %v", name, own, err)
		}
	}
}

// Sound files were put back, and 0.5.0 has served on them.
func TestFindings_OfAZeroedPageEndWhenAFullCheckPasses(t *testing.T) {
	d := files{}.write(t)
	sound, err := os.ReadFile(d.Database())
	must(t, err)
	metaPages := 2 * os.Getpagesize()
	zeroed := make([]byte, len(sound))
	copy(zeroed, sound[:metaPages])
	must(t, os.WriteFile(d.Database(), zeroed, 0o600))
	_, damage := storeactor.InspectDatabase(d.Database(), "")
	for name, c := range map[string]struct {
		database []byte
		evidence string
		counts   bool
	}{
		"still zeroed":          {zeroed, zeroedPage.Evidence, true},
		"sound":                 {sound, zeroedPage.Evidence, false},
		"a record was also bad": {sound, `{"records":[7],"unlocated":{"sound":[1],"index":20}}`, true},
	} {
		must(t, os.WriteFile(d.Database(), c.database, 0o600))
		store(t, d, proto.Finding{Kind: proto.DatabaseDamaged, Reason: damage.Error(), Evidence: c.evidence}, self)
		if own, _, err := d.Findings(); err != nil || (len(own) == 1) != c.counts {
			t.Errorf("%s: %v, %v", name, own, err)
		}
	}
}

type unreadableWAL struct{ disk.Disk }

func (d unreadableWAL) Open(name string) (disk.File, error) {
	if filepath.Ext(name) == ".wal" {
		return unreadableDisk{}.Open(name)
	}
	return d.Disk.Open(name)
}

func TestFindings_TakeNoFailedReadForAResponse(t *testing.T) {
	d := files{joined: 25}.write(t)
	store(t, d, zeroedPage, findings.Owner{})
	d.Disk = unreadableWAL{d.Disk}
	if own, _, err := d.Findings(); !proto.IsIOFailure(err) || len(own) != 1 {
		t.Errorf("got %v, %v", own, err)
	}
}

// loseEnd zeroes the last records of the WAL, in place.
func loseEnd(t *testing.T, d Dir) {
	segments, err := filepath.Glob(filepath.Join(d.WALDir(), "*.wal"))
	must(t, err)
	path := segments[len(segments)-1]
	content, err := os.ReadFile(path)
	must(t, err)
	var starts []uint64
	for at := uint64(0); at+8 <= uint64(len(content)) && binary.LittleEndian.Uint64(content[at:]) != 0; {
		starts = append(starts, at)
		word := binary.LittleEndian.Uint64(content[at:])
		at += 8 + word&(1<<56-1) + word>>56&7
	}
	clear(content[starts[len(starts)-3]:]) // an entry, its hard state and the snapshot record
	must(t, os.WriteFile(path, content, 0o600))
}

func copyOf(t *testing.T, d Dir) Dir {
	copied := Dir{Disk: d.Disk, Data: t.TempDir()}
	must(t, os.CopyFS(copied.Data, os.DirFS(d.Data)))
	return copied
}

func TestCheck_HoldsLostRecordsOnlyAgainstTheirWAL(t *testing.T) {
	original := files{last: 4, applied: 2, noted: true}.write(t)
	loseEnd(t, original)
	refusal := original.Examine().Refusal()
	if damage, _ := errors.AsType[*raftactor.LogDamage](refusal); damage == nil || !damage.LostSynced {
		t.Fatalf("the original is refused with %v", refusal)
	}
	lost := proto.Finding{Kind: proto.WALDamaged, Reason: refusal.Error(), Evidence: LostSyncedEvidence}
	if got := LogLossOf(findings.List{{Finding: lost}}, 3); got.Reached != 4 {
		t.Errorf("%q shows %+v", lost.Reason, got)
	}
	// This is the copy of a running member, whose note was taken after its segments.
	successor := files{last: 6, applied: 5, joined: 5, noted: true}.write(t)
	loseEnd(t, successor)
	for d, refused := range map[Dir]bool{copyOf(t, original): true, copyOf(t, successor): false} {
		store(t, d, lost, findings.Owner{})
		x := d.Examine()
		if x.WAL == nil || x.WAL.OriginalLast == 0 || IsDamage(x.Refusal()) != refused || !refused && x.Refusal() != nil {
			t.Errorf("refused: %v, with the WAL %+v: %v", refused, x.WAL, x.Refusal())
		}
	}
}
