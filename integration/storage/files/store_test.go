//go:build compat

package files

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/integration/harness"
	"troupe/proto"
	"troupe/storeactor"
)

// store is a store on a bbolt database, without a member around it.
type store struct {
	*storeactor.Client
	t        *testing.T
	ctx      context.Context
	restored *storeactor.Restored
	close    func() // stops the store and closes its database
}

// confirmingLog confirms every commit at once.
type confirmingLog struct{}

func (confirmingLog) ConfirmCommit(_ proto.Index, done func(error)) { done(nil) }

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openStore(t *testing.T, path string) *store {
	t.Helper()
	file, err := storeactor.OpenBoltFile(path, storeactor.BoltOptions{})
	noError(t, err)
	s := &store{t: t, ctx: harness.Context(t, 5*limit)}
	s.restored, err = storeactor.Restore(file, 0)
	noError(t, err)
	s.Client, err = storeactor.Spawn(actors.NewSystem(actors.Config{Name: "test"}), storeactor.Config{
		File: file, Restored: s.restored, Log: confirmingLog{}, CompactionBatch: 3, CompactionPause: time.Microsecond,
	})
	noError(t, err)
	s.close = sync.OnceFunc(func() {
		ctx, cancel := context.WithTimeout(context.Background(), limit)
		defer cancel()
		if err := errors.Join(s.Stop(ctx), file.Close()); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(s.close)
	return s
}

// apply executes the next entry, and waits for the end of a compaction. The term rises every 20 entries.
func (s *store) apply(request *pb.InternalRaftRequest) {
	s.t.Helper()
	index, reply := s.State().Applied+1, actors.NewReply[*proto.Result]()
	noError(s.t, s.Apply(&proto.Batch{
		Commands:   []proto.Command{{Index: index, Term: proto.Term(1 + index/20), Request: request, Answer: reply}},
		Membership: &proto.Membership{ClusterVersion: "3.7.0"}, ConfState: []byte(`{"voters":[1]}`),
	}))
	result, err := reply.Wait(s.ctx)
	noError(s.t, err)
	if request.Compaction == nil {
		return
	}
	select {
	case <-result.Done:
	case <-s.ctx.Done():
		s.t.Fatal("the compaction does not finish")
	}
}

func (s *store) hash(revision proto.Revision) storeactor.HashResult {
	s.t.Helper()
	h, err := s.HashKV(s.ctx, revision)
	noError(s.t, err)
	return h
}
