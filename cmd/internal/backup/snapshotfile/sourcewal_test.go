package snapshotfile

import (
	"cmp"
	"os"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/disk"
	"troupe/storeactor"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// killedMember returns a member directory whose WAL holds three puts that the database lacks. Its commit index covers
// two of them. The last entry is changed by edit, if that is not nil.
func killedMember(t *testing.T, voters int, edit func(*raftpb.Entry)) string {
	t.Helper()
	dir, d := t.TempDir(), disk.OS()
	must(t, d.MakeDir(dir+"/snap"))
	start, records, err := raftactor.CreateRestoredLog(d, dir+"/wal", dir+"/snap",
		raftactor.LogMeta{Member: 1, Cluster: 9}, []proto.Member{{ID: 1}, {ID: 2}, {ID: 3}}[:voters])
	must(t, err)
	file, err := storeactor.OpenBoltFile(dir+"/snap/db", storeactor.BoltOptions{})
	must(t, err)
	must(t, file.Close())
	_, err = storeactor.ResetDatabase(dir+"/snap/db", storeactor.SnapshotInfo{Index: start.Index, Term: 1}, records, 0)
	must(t, err)
	var entries []*raftpb.Entry
	for i := range uint64(3) {
		// Together they exceed one batch.
		put := &pb.PutRequest{Key: []byte("k"), Value: make([]byte, (2<<20)*(1-i/2))}
		data, err := protobuf.Marshal(&pb.InternalRaftRequest{ID: i + 1, Put: put})
		must(t, err)
		entries = append(entries, &raftpb.Entry{Term: new(uint64(2)), Index: new(uint64(start.Index) + i + 1), Data: data})
	}
	if edit != nil {
		edit(entries[2])
	}
	log, _, err := raftactor.OpenLog(d, dir+"/wal", 0, raftactor.Memory{}, nil)
	must(t, err)
	must(t, log.Append(&raftpb.HardState{Term: new(uint64(2)), Commit: entries[1].Index}, entries))
	must(t, log.Close())
	return dir
}

func TestRestore_AMembersDatabase(t *testing.T) {
	const two = "a=http://127.0.0.1:1,b=http://127.0.0.1:2"
	sole, peer, moved := killedMember(t, 1, nil), killedMember(t, 3, nil), killedMember(t, 1, nil)
	must(t, os.Rename(moved+"/wal", moved+"/volume"))
	undecodable := killedMember(t, 1, func(e *raftpb.Entry) { e.Data = []byte{0xff} })
	noTail := killedMember(t, 3, func(e *raftpb.Entry) { e.Data = nil })
	for name, c := range map[string]struct {
		dir     string
		options RestoreOptions
		puts    int64 // -1 for a refusal
		says    string
	}{
		"sole voter":       {sole, RestoreOptions{}, 3, ""},
		"without the WAL":  {sole, RestoreOptions{WALEntries: WALNone}, 0, "missing"},
		"into two":         {sole, RestoreOptions{InitialCluster: two}, -1, "same data"},
		"into two, all":    {sole, RestoreOptions{InitialCluster: two, WALEntries: WALAll}, 3, ""},
		"peer":             {peer, RestoreOptions{}, -1, "--wal-entries=all keeps them"},
		"peer, all":        {peer, RestoreOptions{WALEntries: WALAll}, 3, "it has said what is lost"},
		"peer, committed":  {peer, RestoreOptions{WALEntries: WALCommitted}, 2, "later writes"},
		"peer, no doubt":   {noTail, RestoreOptions{}, 2, "later writes"},
		"WAL not found":    {moved, RestoreOptions{}, 0, "--source-wal-dir"},
		"WAL required":     {moved, RestoreOptions{WALEntries: WALAll}, -1, "no WAL beside"},
		"WAL named":        {moved, RestoreOptions{SourceWALDir: moved + "/volume"}, 3, ""},
		"wrong directory":  {moved, RestoreOptions{SourceWALDir: moved}, -1, "no log in the directory"},
		"another's WAL":    {sole, RestoreOptions{SourceWALDir: peer + "/wal"}, -1, "--wal-entries=none"},
		"undecodable":      {undecodable, RestoreOptions{}, -1, "entry 4 cannot be applied"},
		"unknown choice":   {sole, RestoreOptions{WALEntries: "some"}, -1, "is not auto"},
		"contrary choices": {sole, RestoreOptions{WALEntries: WALNone, SourceWALDir: sole}, -1, "cannot be used"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := c.options
			o.Name, o.PeerURLs, o.DataDir, o.SkipHashCheck = "a", "http://127.0.0.1:1", t.TempDir()+"/new", true
			o.InitialCluster = cmp.Or(o.InitialCluster, "a="+o.PeerURLs)
			r, err := Restore(t.Context(), c.dir+"/snap/db", o, nil)
			if c.puts < 0 {
				if _, left := os.Stat(o.DataDir); err == nil || !strings.Contains(err.Error(), c.says) || left == nil {
					t.Fatalf("want a refusal with %q that leaves nothing: %v", c.says, err)
				}
				return
			}
			must(t, err)
			db, err := storeactor.InspectDatabase(o.DataDir+"/member/snap/db", "")
			must(t, err)
			wal := r.SourceWAL
			if int64(db.Revision) != c.puts+1 || r.Revision != c.puts+1 || int64(wal.Applied) != c.puts ||
				!strings.Contains(wal.Warning, c.says) || c.says == "" && wal.Warning != "" {
				t.Errorf("revision %d, reported as %d with %+v", db.Revision, r.Revision, wal)
			}
			if !raftactor.SameMembers(db.ConfState, raftactor.ConfStateOf(db.Membership)) {
				t.Errorf("the database names %v", db.ConfState)
			}
		})
	}
}
