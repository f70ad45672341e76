package node

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/actors/actorstest"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/storeactor"
)

// heldStore applies nothing until open is closed.
type heldStore struct {
	*storeactor.Client
	open <-chan struct{}
}

func (s heldStore) Apply(b *proto.Batch) error {
	<-s.open
	return s.Client.Apply(b)
}

func waitUntil(t *testing.T, what string, done func() bool) {
	t.Helper()
	for ctx := within(t); !done(); time.Sleep(time.Millisecond) {
		if ctx.Err() != nil {
			t.Fatalf("never happened: %s", what)
		}
	}
}

// The clock stands still and the store is held, so nothing but raft's callback can wake the actors.
func TestWire_AnElectionWakesTheMemberAndLeaseActors(t *testing.T) {
	cfg := testConfig(t)
	first, err := Assemble(cfg, Seams{})
	if err != nil {
		t.Fatal(err)
	}
	joined := first.join(within(t))
	grant := &pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: 1, TTL: 3600}}
	_, granted := first.Raft.Propose(within(t), grant)
	if err := errors.Join(joined, granted, first.Stop(within(t))); err != nil {
		t.Fatal(err)
	}

	open := make(chan struct{})
	release := sync.OnceFunc(func() { close(open) })
	member, err := Assemble(cfg, Seams{Clock: actorstest.NewManualClock(),
		Machine: func(m raftactor.Machine) raftactor.Machine { return heldStore{m.(*storeactor.Client), open} }})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		release()
		if err := member.Stop(within(t)); err != nil {
			t.Error(err)
		}
	}()
	waitUntil(t, "the member actor is woken", func() bool {
		return slices.ContainsFunc(member.System.Snapshot(), func(s actors.Stats) bool {
			return s.Name == "member" && s.Handled > 0
		})
	})
	release()
	waitUntil(t, "the lease actor keeps the lease's time", func() bool { return member.Leases.Inspect().Leases == 1 })
}
