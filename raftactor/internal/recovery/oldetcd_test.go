package recovery

import (
	"errors"
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"go.etcd.io/raft/v3/raftpb"
	pb "google.golang.org/protobuf/proto"

	"troupe/proto"
	"troupe/raftactor/disktest"
	"troupe/raftactor/internal/faildisk"
	"troupe/raftactor/internal/membership"
	"troupe/raftactor/internal/v2request"
	"troupe/raftactor/internal/wal"
)

// The snapshot at index 10 has a learner, and entry 11 promotes it. Some releases of etcd 3.5 never store that in the
// database, and etcd 3.4 stores it before it moves the index.
func TestCheckOldEtcd_ComparesMembersAtTheCommitIndex(t *testing.T) {
	members := func(version string, learner bool) *proto.Membership {
		return &proto.Membership{ClusterVersion: version, Members: []proto.Member{{ID: 1}, {ID: 2, IsLearner: learner}}}
	}
	d := disktest.New(1)
	snapshot := membership.SnapshotOf(membership.DatabaseState{Index: 10, Term: 1, Membership: members("3.5.0", true)})
	promotion, err := pb.Marshal(&raftpb.ConfChange{
		Type: raftpb.ConfChangeAddNode.Enum(), NodeId: new(uint64(2)), Context: membership.EncodePromotion(2),
	})
	if err := errors.Join(err, d.MakeDir("/snap"), wal.SaveSnapFile(d, "/snap", snapshot)); err != nil {
		t.Fatal(err)
	}
	r := &wal.Recovered{
		Start: wal.SnapshotRecord{Index: 10, Term: 1}, After: 10, HardState: &raftpb.HardState{Commit: new(uint64(11))},
		Entries: []*raftpb.Entry{{Type: raftpb.EntryConfChange.Enum(), Index: new(uint64(11)), Data: promotion}},
	}
	for name, test := range map[string]struct {
		db   membership.DatabaseState
		want error
	}{
		"stored":           {membership.DatabaseState{Index: 11, Membership: members("3.5.0", false)}, nil},
		"not applied yet":  {membership.DatabaseState{Index: 10, Membership: members("3.5.0", true)}, nil},
		"ahead of index":   {membership.DatabaseState{Index: 10, Membership: members("3.4.0", false)}, nil},
		"never stored":     {membership.DatabaseState{Index: 11, Membership: members("3.5.0", true)}, errV2Members},
		"3.6 has no doubt": {membership.DatabaseState{Index: 11, Membership: members("3.6.0", true)}, nil},
	} {
		if err := CheckOldEtcd(d, "/snap", r, test.db); !errors.Is(err, test.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestCheckOldSnapshot_ComparesPeerURLsUnlessTheMemberIsAlone(t *testing.T) {
	for size, want := range map[int]error{1: nil, 2: errV2Members} {
		at := func(url string) *proto.Membership {
			members := []proto.Member{{ID: 1, PeerURLs: []string{url}}, {ID: 2}}
			return &proto.Membership{ClusterVersion: "3.5.0", Members: members[:size]}
		}
		snapshot := membership.SnapshotOf(membership.DatabaseState{Index: 10, Term: 1, Membership: at("http://new")})
		if err := CheckOldSnapshot(snapshot, at("http://old")); !errors.Is(err, want) {
			t.Errorf("%d members: %v", size, err)
		}
	}
}

func TestCheckOldEtcd_FindsV2KeysInOmittedEntries(t *testing.T) {
	put, _ := v2request.ChangeOf(&raftpb.Entry{Index: new(uint64(5)), Data: []byte("\x08\x07\x12\x03PUT\x1a\x04/1/a")})
	deletion := &raftpb.Entry{Data: []byte("\x08\x08\x12\x06DELETE\x1a\x04/1/a")}
	db := membership.DatabaseState{Index: 10, Membership: &proto.Membership{ClusterVersion: "3.5.0"}}
	for name, test := range map[string]struct {
		log  wal.Recovered
		want error
	}{
		"without a snapshot":  {wal.Recovered{}, errV2Keys},
		"after the snapshot":  {wal.Recovered{Start: wal.SnapshotRecord{Index: 4}}, errV2Keys},
		"before the snapshot": {wal.Recovered{Start: wal.SnapshotRecord{Index: 5}}, nil},
		"deleted later":       {wal.Recovered{Entries: []*raftpb.Entry{deletion}}, nil},
	} {
		test.log.OmittedV2 = []v2request.Change{put}
		if err := CheckOldEtcd(disktest.New(1), "/snap", &test.log, db); !errors.Is(err, test.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// v2Log has an entry for each letter, from the index first on: a v2 key (k), its deletion (d), and starts of etcd 3.5
// (e), of an earlier troupe (o), of this one (t), and of an earlier troupe on another member (x).
func v2Log(t *testing.T, letters string, first int) (entries []*raftpb.Entry) {
	start := func(id uint64, user string) []byte {
		data, err := pb.Marshal(&etcdserverpb.InternalRaftRequest{Header: &etcdserverpb.RequestHeader{ID: 9, Username: user},
			ClusterMemberAttrSet: &membershippb.ClusterMemberAttrSetRequest{Member_ID: id}})
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	data := map[rune][]byte{'k': []byte("\x08\x07\x12\x03PUT\x1a\x04/1/a"),
		'd': []byte("\x08\x07\x12\x06DELETE\x1a\x04/1/a"),
		'e': []byte("\x08\x08\x12\x03PUT\x1a\x17/0/members/1/attributes\x22\x02{}"),
		'o': start(1, ""), 't': start(1, v2request.StartUser), 'x': start(2, "")}
	for i, letter := range letters {
		entries = append(entries, &raftpb.Entry{Index: new(uint64(first + i)), Data: data[letter]})
	}
	return entries
}

func v2Result(d *disktest.Disk, r *wal.Recovered, db membership.DatabaseState) string {
	r.Meta.Member = 1
	switch v2, err := FindV2Keys(d, "/snap", r, db); {
	case err != nil:
		return err.Error()
	case errors.Is(CheckOldEtcd(d, "/snap", r, db), errV2Keys):
		return "refuses"
	case v2.All.Any():
		return "warns"
	}
	return "opens"
}

func TestCheckOldEtcd_AcceptsWhatTroupeHasServed(t *testing.T) {
	db := membership.DatabaseState{Index: 4, Membership: &proto.Membership{ClusterVersion: "3.5.0"}}
	for log, want := range map[string]string{
		"ek": "refuses", "ekd": "opens", "ekx": "refuses", "eko": "warns", "ekot": "warns", "ekoe": "warns",
		"eok": "warns", "etk": "warns", "etkt": "warns", "eoek": "refuses", "ekdt": "opens",
		"ekt":   "refuses", // that start has met the key as it caught up
		"ekkko": "refuses", // that start is not applied
	} {
		for omitted := range min(len(log), int(db.Index)) + 1 {
			entries := v2Log(t, log, 1)
			r := &wal.Recovered{Entries: entries[omitted:]}
			for _, e := range entries[:omitted] {
				change, _ := v2request.ChangeOf(e)
				r.OmittedV2 = append(r.OmittedV2, change)
			}
			if got := v2Result(disktest.New(1), r, db); got != want {
				t.Errorf("%s, of which %d are omitted: it %s, want that it %s", log, omitted, got, want)
			}
		}
	}
}

func TestCheckOldEtcd_KnowsATakeoverFromTroupesSnapshot(t *testing.T) {
	for _, c := range []struct {
		clientURLs []string
		log, want  string
	}{{[]string{"http://a"}, "k", "warns"}, {[]string{"http://a"}, "ek", "refuses"}, {nil, "kt", "refuses"}} {
		m := &proto.Membership{ClusterVersion: "3.5.0", Members: []proto.Member{{ID: 1, ClientURLs: c.clientURLs}}}
		d := disktest.New(1)
		snapshot := membership.SnapshotOf(membership.DatabaseState{Index: 10, Term: 1, Membership: m})
		if err := errors.Join(d.MakeDir("/snap"), wal.SaveSnapFile(d, "/snap", snapshot)); err != nil {
			t.Fatal(err)
		}
		r := &wal.Recovered{Start: wal.SnapshotRecord{Index: 10, Term: 1}, Entries: v2Log(t, c.log, 11)}
		if got := v2Result(d, r, membership.DatabaseState{Index: 12, Membership: m}); got != c.want {
			t.Errorf("%+v: it %s", c, got)
		}
	}
}

func TestCheckOldEtcd_DoesNotPassASnapshotThatItCouldNotRead(t *testing.T) {
	d := faildisk.Disk{Disk: disktest.New(1), Fails: func() bool { return true }}
	r := &wal.Recovered{Start: wal.SnapshotRecord{Index: 4, Term: 1}, After: 4}
	db := membership.DatabaseState{Index: 4, Membership: &proto.Membership{ClusterVersion: "3.5.0"}}
	if err := CheckOldEtcd(d, "/snap", r, db); !proto.IsIOFailure(err) {
		t.Error(err)
	}
}
