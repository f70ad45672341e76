//go:build compat

package files

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/integration/harness"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/waltest"
)

// putEntry is an entry as a member proposes it.
func putEntry(t *testing.T, term, index uint64, key string, value []byte) *raftpb.Entry {
	t.Helper()
	data, err := protobuf.Marshal(&etcdserverpb.InternalRaftRequest{
		Header: &etcdserverpb.RequestHeader{ID: index},
		Put:    &etcdserverpb.PutRequest{Key: []byte(key), Value: value},
	})
	if err != nil {
		t.Fatal(err)
	}
	return &raftpb.Entry{Term: &term, Index: &index, Data: data}
}

// etcd-dump-logs reads a data directory that we wrote: several segments, a snapshot record and its file, a cut tail.
func TestLog_EtcdDumpLogsReadsWhatWeWrite(t *testing.T) {
	program := harness.Peer(t, "etcd-dump-logs")
	dir := t.TempDir()
	member := filepath.Join(dir, "member")
	d, snaps := raftactor.OSDisk(), filepath.Join(member, "snap")
	if err := d.MakeDir(snaps); err != nil {
		t.Fatal(err)
	}
	log, err := raftactor.CreateLog(d, filepath.Join(member, "wal"), raftactor.LogMeta{Member: 0xabc, Cluster: 0xdef})
	if err != nil {
		t.Fatal(err)
	}
	const entries, snapshotAt = 70, 64
	value := []byte(strings.Repeat("v", 1<<20))
	for index := uint64(1); index <= entries; index++ {
		if index > snapshotAt {
			value = []byte("small")
		}
		entry := putEntry(t, 2, index, fmt.Sprintf("key-%d", index), value)
		state := &raftpb.HardState{Term: new(uint64(2)), Vote: new(uint64(0xabc)), Commit: new(index)}
		err := log.Append(state, []*raftpb.Entry{entry})
		if err != nil {
			t.Fatal(err)
		}
		if err := log.Flush(); err != nil {
			t.Fatal(err)
		}
		if index == snapshotAt {
			conf := &raftpb.ConfState{Voters: []uint64{0xabc}}
			record := raftactor.SnapshotRecord{Index: snapshotAt, Term: 2, ConfState: conf}
			s := &raftpb.Snapshot{Data: []byte("{}"), Metadata: &raftpb.SnapshotMetadata{
				Index: new(index), Term: new(uint64(2)), ConfState: conf,
			}}
			if err := waltest.SaveSnapFile(d, snaps, s); err != nil {
				t.Fatal(err)
			}
			if err := log.AppendSnapshot(record); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}
	if names, _ := filepath.Glob(filepath.Join(member, "wal", "*.wal")); len(names) != 2 {
		t.Fatalf("%d segments, want 2", len(names))
	}
	ctx := harness.Context(t, time.Minute)
	out, err := exec.CommandContext(ctx, program, dir).CombinedOutput()
	if err != nil {
		t.Fatalf("etcd-dump-logs: %v\n%s", err, last(out))
	}
	text := string(out)
	for _, want := range []string{
		"nodeID=abc clusterID=def term=2 commitIndex=70 vote=abc", "lastIndex=70", "key-65", "key-70",
		"term=2 index=64 nodes=[abc]",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the output has no %q\n%s", want, text[:min(len(text), 600)])
		}
	}
	out, err = exec.CommandContext(ctx, program, "--start-index=62", dir).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "key-63\"") {
		t.Errorf("from the first segment on: %v\n%s", err, last(out))
	}
}

func last(out []byte) string { return string(out[max(0, len(out)-2000):]) }

// Open reads what a real etcd left behind when it was killed: every acknowledged put is there.
func TestLog_ReadsTheLogOfAKilledEtcd(t *testing.T) {
	for _, signal := range []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM} {
		t.Run(signal.String(), func(t *testing.T) {
			server := harness.Start(t, harness.Options{Kind: harness.Etcd, Args: []string{"--snapshot-count", "10"}})
			const puts = 25
			client, ctx := server.Client(t), harness.Context(t, time.Minute)
			for i := range puts {
				if _, err := client.Put(ctx, fmt.Sprintf("key-%d", i), strings.Repeat("v", 400)); err != nil {
					t.Fatal(err)
				}
			}
			server.Signal(signal)
			server.ExitCode(t)
			checkEtcdLog(t, filepath.Join(server.Dir, "member"), puts)
		})
	}
}

func checkEtcdLog(t *testing.T, member string, puts int) {
	t.Helper()
	log, r, err := raftactor.OpenLog(raftactor.OSDisk(), filepath.Join(member, "wal"), 0, raftactor.Memory{}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = log.Close() }() // the test synced it
	if r.Meta.Member == 0 || r.Meta.Cluster == 0 || r.HardState.GetTerm() == 0 {
		t.Errorf("metadata %+v, hard state %v", r.Meta, r.HardState)
	}
	if r.Start.Index > 0 {
		s, err := waltest.NewestSnapFile(raftactor.OSDisk(), filepath.Join(member, "snap"))
		if err != nil || proto.Index(s.GetMetadata().GetIndex()) != r.Start.Index {
			t.Errorf("the record is at %d, the file at %v (%v)", r.Start.Index, s.GetMetadata(), err)
		}
	} else if uint64(puts) > r.HardState.GetCommit()+1 {
		t.Errorf("commit %d after %d puts", r.HardState.GetCommit(), puts)
	}
	var request etcdserverpb.InternalRaftRequest
	entry := r.Entries[len(r.Entries)-1]
	if err := protobuf.Unmarshal(entry.GetData(), &request); err != nil {
		t.Fatal(err)
	}
	if want := fmt.Sprintf("key-%d", puts-1); string(request.GetPut().GetKey()) != want {
		t.Errorf("the last entry is %v, want the put of %s", &request, want)
	}
	index := uint64(r.Last()) + 1
	ours := []*raftpb.Entry{putEntry(t, entry.GetTerm(), index, "ours", nil)}
	if err := errors.Join(log.Append(nil, ours), log.Sync()); err != nil {
		t.Fatal(err)
	}
}
