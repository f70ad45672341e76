package storeactor

import (
	"bytes"
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/rs/zerolog"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/storeactor/internal/boltfile"
	"troupe/storeactor/internal/modelfile"
	"troupe/storeactor/internal/mvcc"
	"troupe/storeactor/internal/storetest"
)

// compactAfter executes puts and a compaction to their last revision, and waits until that is over.
func compactAfter(t *testing.T, c *Client, puts ...*pb.InternalRaftRequest) {
	t.Helper()
	b := &proto.Batch{}
	for i, put := range puts {
		b.Commands = append(b.Commands, proto.Command{Index: proto.Index(i + 1), Term: 1, Request: put})
	}
	n := len(puts) + 1
	compact := &pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: int64(n)}}
	answer := actors.NewReply[*proto.Result]()
	b.Commands = append(b.Commands, proto.Command{Index: proto.Index(n), Term: 1, Request: compact, Answer: answer})
	if err := c.Apply(b); err != nil {
		t.Fatal(err)
	}
	result, err := answer.Wait(storetest.TestContext(t))
	if err != nil {
		t.Fatal(err)
	}
	storetest.Receive(t, result.Done)
}

// TestCompaction_LogLineHasTheFieldsThatAreWaitedFor: scripts wait for `finished scheduled compaction` and read etcd's
// fields.
func TestCompaction_LogLineHasTheFieldsThatAreWaitedFor(t *testing.T) {
	file := modelfile.NewModelFile(modelfile.ModelOptions{})
	restored, err := Restore(file, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	c, err := Spawn(actors.NewSystem(actors.Config{Name: t.Name()}), Config{
		File: file, Restored: restored, Log: storetest.ConfirmingLog{}, QuotaBytes: -1,
		Logger: zerolog.New(zerolog.SyncWriter(&out)), CheckpointInterval: time.Millisecond,
	})
	if err != nil {
		t.Fatal(err)
	}
	compactAfter(t, c, storetest.PutOf("a", 1), storetest.PutOf("a", 1))
	if err := c.Stop(storetest.TestContext(t)); err != nil { // after it nobody writes to the buffer
		t.Fatal(err)
	}
	for line := range bytes.Lines(out.Bytes()) {
		fields := map[string]any{}
		if err := json.Unmarshal(line, &fields); err != nil || fields["message"] != "finished scheduled compaction" {
			continue
		}
		if fields["compact-revision"] != 3.0 || fields["number-of-keys-compacted"] != 1.0 || fields["level"] != "info" {
			t.Errorf("%s", line)
		}
		for _, name := range []string{"took", "hash", "current-db-size-bytes", "current-db-size",
			"current-db-size-in-use-bytes", "current-db-size-in-use"} {
			if _, there := fields[name]; !there {
				t.Errorf("%s is missing in %s", name, line)
			}
		}
		return
	}
	t.Errorf("no line about the compaction in:\n%s", out.String())
}

// TestCompaction_EndsWhenWhatItGaveUpIsFree: bbolt frees the pages that a commit gave up two commits later. Who puts
// when the compaction is over must not be refused for pages that it has just emptied.
func TestCompaction_EndsWhenWhatItGaveUpIsFree(t *testing.T) {
	file := storetest.OpenTestFile(t, boltfile.Options{AddressBytes: 64 << 20})
	restored, err := Restore(file, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	c, err := Spawn(actors.NewSystem(actors.Config{Name: t.Name()}), Config{
		File: file, Restored: restored, Log: storetest.ConfirmingLog{}, QuotaBytes: -1, CheckpointInterval: time.Millisecond,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Stop(storetest.TestContext(t)) }()
	const values, valueBytes = 40, 64 << 10
	put := &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("a"), Value: make([]byte, valueBytes)}}
	compactAfter(t, c, slices.Repeat([]*pb.InternalRaftRequest{put}, values)...)
	s := c.State().Sizes
	if s.Total < values*valueBytes {
		t.Fatalf("%d values of %d bytes made a file of %d", values, valueBytes, s.Total)
	}
	if left := (values - 2) * int64(valueBytes); mvcc.TotalAfter(s, left) != s.Total {
		t.Errorf("after the compaction %d bytes do not fit into %+v", left, s)
	}
}

func TestCompactionHashes_OfALargeDatabaseWaitForTheLast(t *testing.T) {
	s := newBoltStore(t, Config{})
	s.do(storetest.PutOf("large", 33<<20))
	var want HashResult
	for range 2 {
		s.fill("a", 3, 1)
		var err error
		want, err = s.HashKV(s.ctx, 0) // before a compaction at the current revision, this covers the same records
		storetest.NoError(t, err)
		s.compactAll()
	}
	if hashes, err := s.CompactionHashes(s.ctx); err != nil || !slices.Equal(hashes, []HashResult{want}) {
		t.Errorf("got %+v, %v; want only %+v", hashes, err, want)
	}
}

func TestCompactionHashes_AreTheLastTen(t *testing.T) {
	s := newBoltStore(t, Config{})
	for range 12 {
		s.do(storetest.PutOf("a", 1))
		s.compactAll()
	}
	hashes, err := s.CompactionHashes(s.ctx)
	if err != nil || len(hashes) != 10 {
		t.Fatalf("%v, %v", hashes, err)
	}
	for i, got := range hashes {
		if want, err := s.HashKV(s.ctx, proto.Revision(4+i)); err != nil || got != want {
			t.Errorf("hash %d is %+v, HashKV answers %+v, %v", i, got, want, err)
		}
	}
}
