package storeactor

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/storeactor/internal/storetest"
)

// boltStore is a running store on a real bbolt file. It commits only when something asks for it, or after 2 MiB.
type boltStore struct {
	*Client
	t     *testing.T
	ctx   context.Context
	path  string
	file  File
	index proto.Index
	fatal chan string
}

func newBoltStore(t *testing.T, cfg Config) *boltStore {
	return openBoltStore(t, filepath.Join(t.TempDir(), "db"), cfg, nil, nil)
}

func openBoltStore(t *testing.T, path string, cfg Config, atStep func(CopyStep) error,
	dispatcher actors.Dispatcher) *boltStore {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	s := &boltStore{t: t, ctx: ctx, path: path, fatal: make(chan string, 8)}
	var err error
	s.file, err = OpenBoltFile(path, BoltOptions{NoSync: true, AtCopyStep: atStep})
	storetest.NoError(t, err)
	cfg.Restored, err = Restore(s.file, 1) // no cache: reads go to the database
	storetest.NoError(t, err)
	cfg.File, cfg.CheckpointInterval, s.index = s.file, time.Hour, cfg.Restored.Index
	if cfg.Log == nil {
		cfg.Log = storetest.ConfirmingLog{}
	}
	s.Client, err = Spawn(actors.NewSystem(actors.Config{
		Name: "test", Fatal: func(_ string, reason any, _ []byte) { s.fatal <- fmt.Sprint(reason) },
		Dispatcher: dispatcher,
	}), cfg)
	storetest.NoError(t, err)
	t.Cleanup(func() {
		defer cancel()
		_ = s.Stop(ctx) // the test may have stopped it, or made it fail
		storetest.NoError(t, s.file.Close())
		if len(s.fatal) > 0 {
			t.Error(<-s.fatal)
		}
	})
	return s
}

// send applies one entry without waiting for it.
func (s *boltStore) send(r *pb.InternalRaftRequest, writes ...proto.BucketWrite) actors.Reply[*proto.Result] {
	s.t.Helper()
	s.index++
	reply := actors.NewReply[*proto.Result]()
	storetest.NoError(s.t, s.Apply(&proto.Batch{
		Commands:   []proto.Command{{Index: s.index, Term: 3, Request: r, Answer: reply, Writes: writes}},
		Membership: &proto.Membership{ClusterID: 7, ClusterVersion: "3.7.0"}, ConfState: []byte(`{"voters":[1]}`),
	}))
	return reply
}

// do applies entries one after another and returns the last result.
func (s *boltStore) do(requests ...*pb.InternalRaftRequest) (result *proto.Result) {
	s.t.Helper()
	for _, r := range requests {
		var err error
		result, err = s.send(r).Wait(s.ctx)
		storetest.NoError(s.t, err)
	}
	return result
}

// fill overwrites one key n times.
func (s *boltStore) fill(key string, n, size int) {
	s.t.Helper()
	for range n {
		s.do(storetest.PutOf(key, size))
	}
}

func (s *boltStore) await(done <-chan struct{}) {
	s.t.Helper()
	select {
	case <-done:
	case <-s.ctx.Done():
		s.t.Fatal("the compaction does not finish")
	}
}

func (s *boltStore) compactAll() { s.await(s.do(storetest.CompactAt(s.State().Revision)).Done) }

// sum commits everything and hashes the whole database.
func (s *boltStore) sum() HashResult {
	s.t.Helper()
	h, err := s.Hash(s.ctx)
	storetest.NoError(s.t, err)
	return h
}

// snapshotFor saves a snapshot beside the receiver's database.
func (s *boltStore) snapshotFor(receiver *boltStore) *proto.Install {
	s.t.Helper()
	snapshot, err := s.PeerSnapshot(s.ctx)
	storetest.NoError(s.t, err)
	return receiver.save(snapshot)
}

func (s *boltStore) save(snapshot *PeerSnapshot) *proto.Install {
	s.t.Helper()
	info := snapshot.Info
	path := filepath.Join(filepath.Dir(s.path), fmt.Sprintf("%016x.snap.db", uint64(info.Index)))
	f, err := os.Create(path)
	storetest.NoError(s.t, err)
	n, err := io.Copy(f, snapshot)
	storetest.NoError(s.t, err)
	storetest.NoError(s.t, f.Close())
	storetest.NoError(s.t, snapshot.Close())
	found, err := InspectSnapshot(path)
	storetest.NoError(s.t, err)
	if n != snapshot.Size || found.Index != info.Index || found.Term != info.Term {
		s.t.Fatalf("received %d bytes with %+v, announced were %d with %+v", n, found, snapshot.Size, info)
	}
	return &proto.Install{Index: info.Index, Term: info.Term, Path: path, Membership: info.Membership}
}

func (s *boltStore) install(in *proto.Install) {
	s.t.Helper()
	storetest.NoError(s.t, s.Install(in))
	storetest.NoError(s.t, s.WaitApplied(s.ctx, in.Index))
	s.index = in.Index
}

func (s *boltStore) mustEqual(leader *boltStore) {
	s.t.Helper()
	if got, want := s.sum(), leader.sum(); got != want {
		s.t.Fatalf("the database has hash %+v, the leader's %+v", got, want)
	}
}
