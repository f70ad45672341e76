package serving

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"troupe/proto"
)

func TestHealth_BecomingReadyDoesNotHideADefragmentation(t *testing.T) {
	s := New(Config{})
	s.AddDefragments(1)
	s.setReady()
	got, err := s.Health.Check(t.Context(), &healthpb.HealthCheckRequest{})
	if err != nil || got.Status != healthpb.HealthCheckResponse_NOT_SERVING {
		t.Errorf("%v, %v", got, err)
	}
}

type leaderlessRaft struct{ Raft }

func (leaderlessRaft) Status() *proto.RaftStatus { return &proto.RaftStatus{} }

func TestRequireLeader_AnswersBeforeTheCallersDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		err := New(Config{Raft: leaderlessRaft{}, ElectionTimeout: time.Second, WhileLeader: noChange}).RequireLeader(ctx)
		if !errors.Is(err, ErrNoLeader) || ctx.Err() != nil {
			t.Errorf("got %v; the caller's context: %v", err, ctx.Err())
		}
	})
}

func noChange(ctx context.Context, _ proto.MemberID) (context.Context, context.CancelFunc) {
	return context.WithCancel(ctx)
}

// electingRaft has a leader once elected has ended.
type electingRaft struct {
	Raft
	elected context.Context
}

func (r electingRaft) Status() *proto.RaftStatus {
	if r.elected.Err() == nil {
		return &proto.RaftStatus{}
	}
	return &proto.RaftStatus{Leader: 2}
}

func TestRequireLeader_ReturnsAsSoonAsItIsTold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const election, healed = 123 * time.Millisecond, 57 * time.Millisecond
		elected, cancel := context.WithTimeout(t.Context(), election)
		defer cancel()
		s := New(Config{Raft: electingRaft{elected: elected}, ElectionTimeout: time.Second,
			WhileLeader: func(ctx context.Context, leader proto.MemberID) (context.Context, context.CancelFunc) {
				if leader == 0 {
					ctx = elected
				}
				return context.WithCancel(ctx)
			}})
		for _, want := range []time.Duration{election, healed} {
			began := time.Now()
			if err := s.RequireLeader(t.Context()); err != nil || time.Since(began) != want {
				t.Errorf("after %v, want %v: %v", time.Since(began), want, err)
			}
			s.Publish(Readiness{QuorumLost: true})
			time.AfterFunc(healed, func() { s.Publish(Readiness{}) })
		}
		time.Sleep(time.Second)
	})
}

func TestAwaitReady_LetsThousandsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Config{})
		results := make(chan error, 5000)
		for range cap(results) {
			go func() { results <- s.AwaitReady(t.Context(), nil) }()
		}
		synctest.Wait()
		s.setReady()
		for range cap(results) {
			if err := <-results; err != nil {
				t.Fatal(err)
			}
		}
	})
}

func (s *State) setReady() { s.update(func(r *Readiness) { r.Ready = true }) }
