package serving

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"troupe/gateway/internal/backend"
	"troupe/gateway/internal/rpcerr"
	"troupe/proto"
	"troupe/raftactor"
)

// probedRaft always knows a leader. Its read rounds hang while it is cut off, and are refused while it is overloaded.
type probedRaft struct {
	backend.RaftInfo
	cutOff, overloaded atomic.Bool
}

func (*probedRaft) Status() *proto.RaftStatus { return &proto.RaftStatus{Leader: 1} }

func (r *probedRaft) ReadIndex(ctx context.Context) (proto.Index, error) {
	if r.overloaded.Load() {
		return 0, raftactor.ErrTooManyRequests
	}
	for r.cutOff.Load() && ctx.Err() == nil {
		time.Sleep(time.Millisecond)
	}
	return 0, ctx.Err()
}

func TestQuorumMonitor_OutlastsElectionsButNotPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		raft := new(probedRaft)
		s := New(Config{Raft: raft, ElectionTimeout: time.Second, ProbeQuorum: true})
		s.SetReady()
		go s.MonitorQuorum()
		defer s.Drain()
		open := func(after int) context.Context {
			ctx, end := context.WithCancelCause(t.Context())
			s.quorum.register(end, after)
			return ctx
		}
		keepalive, watch := open(quorumLostTicks), open(leaderLostTicks)
		want := func(what string, milliseconds time.Duration, lost, keepaliveEnded, watchEnded bool) {
			time.Sleep(milliseconds * time.Millisecond)
			got := [3]bool{s.quorum.lost.Load(), keepalive.Err() != nil, watch.Err() != nil}
			if got != [3]bool{lost, keepaliveEnded, watchEnded} {
				t.Errorf("%s: quorum lost, keepalive ended, watch ended: %v", what, got)
			}
		}
		raft.overloaded.Store(true)
		want("overload", 10_240, false, false, false)
		raft.overloaded.Store(false)
		raft.cutOff.Store(true)
		want("slow election", 2400, false, false, false)
		raft.cutOff.Store(false)
		want("new leader", 10, false, false, false)
		raft.cutOff.Store(true)
		want("partition", 2750, true, true, false)
		keepalive = open(quorumLostTicks)
		want("client reconnects at once", 1000, true, false, true)
		want("and is shed again", 250, true, true, true)
		raft.cutOff.Store(false)
		want("healed", 10, false, true, true)
	})
}

func TestHealth_BecomingReadyDoesNotHideADefragmentation(t *testing.T) {
	s := New(Config{})
	s.AddDefragments(1)
	s.SetReady()
	got, err := s.Health.Check(t.Context(), &healthpb.HealthCheckRequest{})
	if err != nil || got.Status != healthpb.HealthCheckResponse_NOT_SERVING {
		t.Errorf("%v, %v", got, err)
	}
}

type leaderlessRaft struct{ backend.RaftInfo }

func (leaderlessRaft) Status() *proto.RaftStatus { return &proto.RaftStatus{} }

func TestRequireLeader_AnswersBeforeTheCallersDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		err := New(Config{Raft: leaderlessRaft{}, ElectionTimeout: time.Second}).RequireLeader(ctx)
		if !errors.Is(err, rpcerr.ErrNoLeader) || ctx.Err() != nil {
			t.Errorf("got %v; the caller's context: %v", err, ctx.Err())
		}
	})
}
