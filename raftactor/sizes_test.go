package raftactor

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	pb "google.golang.org/protobuf/proto"

	"troupe/actors"
	"troupe/proto"
)

// restartWith gives every member an empty disk with segments of that size.
func (r *clusterRig) restartWith(segment int64) {
	for _, m := range r.members {
		m.crash()
		r.check(m.disk.RemoveAll(rigWALDir))
		m.disk.SetSegmentBytes(segment)
	}
	r.network = nil
	for _, m := range r.members {
		m.start()
	}
}

// mustPut proposes one value and waits until it is acknowledged.
func (m *rigMember) mustPut(size int) {
	r := m.rig
	r.t.Helper()
	r.puts++
	request, done := putRequest(fmt.Sprint("k", r.puts)), false
	request.Put.Value = make([]byte, size)
	r.check(m.client.ProposeTo(request, actors.ReplyTo(func(_ *proto.Result, err error) {
		if done = true; err != nil {
			r.t.Errorf("a put of %d bytes: %v", size, err)
		}
	})))
	r.until("an answer", func() bool { return done })
}

// The WAL is a fifth full, so it has no spare yet. Entries around and above the size of a segment are stored at the
// first attempt, also by members whose own limit is the default, and are read again after a power failure.
func TestCluster_StoresEntriesOfEverySize(t *testing.T) {
	const segment = creditSegmentBytesMin
	for _, percent := range []int{55, 70, 78, 90, 99, 140} {
		for _, forwarded := range []bool{false, true} {
			r := newClusterRig(t, 1)
			r.restartWith(segment)
			leader, via, _ := r.roles()
			if !forwarded {
				via = leader
			}
			via.mustPut(segment / 5)
			via.mustPut(segment / 100 * percent)
			via.mustPut(1)
			for _, m := range r.members {
				m.crash()
				m.start()
			}
			r.roles()
			r.until("all keys are replayed", func() bool { return len(leader.state.Keys) == 3 })
			r.converge()
		}
	}
}

func TestCore_TheLargestRequestAndSmallOnesDoNotShutEachOtherOut(t *testing.T) {
	cfg := Config{MaxRequestBytes: 2 * proposalsPendingBytesMax}
	var pending proposals
	data := make([]byte, cfg.MaxRequestBytes)
	for i, size := range []int{100, len(data), 100} {
		m := &propose{id: uint64(i), entry: &raftpb.Entry{Data: data[:size]}}
		if pending.full(m, cfg.byteLimits().pending()) {
			t.Fatalf("proposal %d of %d bytes is refused", i, size)
		}
		pending.add(m, 0, 1)
	}
	if limit := cfg.byteLimits().uncommitted(); limit < uint64(pending.bytes) {
		t.Errorf("raft takes only %d of %d bytes", limit, pending.bytes)
	}
}

func TestEntryBytesMax_BoundsEveryWayIntoTheLog(t *testing.T) {
	cfg := Config{MaxRequestBytes: math.MaxInt}
	if err := cfg.complete(); !errors.Is(err, ErrConfig) || cfg.MaxRequestBytes != EntryBytesMax {
		t.Errorf("the limit of requests is %d (%v)", cfg.MaxRequestBytes, err)
	}
	entry := &raftpb.Entry{Data: make([]byte, EntryBytesMax+1)} // never touched, so it takes no memory
	if err := validateProposals([]*raftpb.Entry{entry}); err == nil || !strings.Contains(err.Error(), "bytes") {
		t.Errorf("forwarded: %v", err)
	}
	s := newCoreScript(t)
	s.core.handle(&propose{entry: entry, change: &memberChange{}, answer: namedAnswer{s, "change"}})
	if s.turn(t); !strings.Contains(s.out.String(), "too large") {
		t.Errorf("a membership change: %s", &s.out)
	}
	largest := &raftpb.Entry{Index: new(uint64(1)), Term: new(uint64(1)), Data: entry.Data[1:]}
	if err := validateAppend(&raftpb.Message{Term: new(uint64(1)), Entries: []*raftpb.Entry{largest}}); err != nil {
		t.Errorf("a follower refuses the largest entry: %v", err)
	}
}

func nestedTxn(levels int, innermost *etcdserverpb.TxnRequest) *etcdserverpb.InternalRaftRequest {
	txn := innermost
	for range levels - 1 {
		op := &etcdserverpb.RequestOp{Request: &etcdserverpb.RequestOp_RequestTxn{RequestTxn: txn}}
		txn = &etcdserverpb.TxnRequest{Success: []*etcdserverpb.RequestOp{op}}
	}
	return &etcdserverpb.InternalRaftRequest{Header: &etcdserverpb.RequestHeader{ID: 1}, Txn: txn}
}

func TestValidateRequest_AdmitsTheNestingThatPeersDecode(t *testing.T) {
	put := &etcdserverpb.RequestOp_RequestPut{RequestPut: putRequest("k").GetPut()}
	deepest := nestedTxn(txnLevelsMax, &etcdserverpb.TxnRequest{Success: []*etcdserverpb.RequestOp{{Request: put}}})
	deeper := nestedTxn(txnLevelsMax+1, &etcdserverpb.TxnRequest{Compare: []*etcdserverpb.Compare{{Key: []byte("k")}}})
	for _, r := range []*etcdserverpb.InternalRaftRequest{deepest, deeper} {
		data, err := pb.Marshal(r)
		if err != nil {
			t.Fatal(err)
		}
		entry := &raftpb.Entry{Data: data}
		local, forwarded := ValidateRequest(r), validateProposals([]*raftpb.Entry{entry})
		if want := r == deepest; (local == nil) != want || (forwarded == nil) != want {
			t.Errorf("want admitted: %v; local: %v; forwarded: %v", want, local, forwarded)
		}
		// An older leader may have committed either.
		var command proto.Command
		(&applyCore{membership: testMembership(1)}).normal(&command, entry, nil)
		if command.Request.GetTxn() == nil {
			t.Error("the committed entry was not decoded")
		}
	}
}

func TestCore_TheLargestSnapshotCountNeverSnapshots(t *testing.T) {
	s := &coreScript{}
	s.begin(t, []uint64{1}, 1, 12, 12, 12, 5, 70, false)
	s.core.cfg.snapshotCount = math.MaxUint64
	if s.turn(t, "checkpointed 12"); strings.Contains(s.out.String(), "save snapshot") {
		t.Error(s.out.String())
	}
}

func TestCluster_StoresEntriesAboveItsMemoryBounds(t *testing.T) {
	r := newClusterRig(t, 1)
	r.configure = func(cfg *Config) { cfg.Memory = Memory{Proposals: 1 << 10, Log: 1 << 10, Backlog: 2 << 10} }
	r.restartWith(creditSegmentBytesMin)
	leader, follower, _ := r.roles()
	for range 3 {
		leader.mustPut(64 << 10)
		follower.mustPut(64 << 10)
	}
	r.converge()
}

func TestCore_KeepsNoMoreOfTheLogThanItsMemoryAllows(t *testing.T) {
	const bound = 64 << 10
	s := withLearner(t, false)
	s.core.cfg.bytes.Log = bound
	for range 20 {
		s.turn(t, fmt.Sprint("propose p size=", bound/4), "tick 1")
		s.turn(t, fmt.Sprint("persisted ", s.core.appends.last))
		s.turn(t, fmt.Sprint("published ", s.core.hard.GetCommit()))
		if s.core.log.bytes > bound {
			t.Fatalf("the log holds %d bytes", s.core.log.bytes)
		}
	}
}
