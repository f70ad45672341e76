package serving

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"troupe/proto"
)

type fixedRaft struct {
	Raft
	status proto.RaftStatus
}

func (r fixedRaft) Status() *proto.RaftStatus { return &r.status }

func TestAwaitQuorum(t *testing.T) {
	const pause, later = 500 * time.Millisecond, 200 * time.Millisecond
	led, lost := proto.RaftStatus{Leader: 2}, Readiness{Ready: true, QuorumLost: true}
	for _, c := range []struct {
		name       string
		raft       proto.RaftStatus
		before     Readiness
		then       func(*State)
		noneBetter bool
		want       error
		after      time.Duration
	}{
		{name: "in contact", raft: led},
		{name: "cut off", before: lost, want: ErrTryElsewhere, after: pause},
		{name: "only hears the leader", raft: led, before: lost, want: ErrTryElsewhere, after: pause},
		{name: "no quorum without this member", before: lost, noneBetter: true},
		{name: "full disk", raft: proto.RaftStatus{LogFull: true}, before: lost},
		{name: "regained", raft: led, before: lost, then: func(s *State) { s.Publish(Readiness{}) }, after: later},
		{name: "lost meanwhile", then: func(s *State) { s.Publish(lost) }, want: ErrTryElsewhere, after: pause},
		{name: "drains", then: func(s *State) { s.Drain() }, after: later},
		{name: "an election is waited for", want: context.DeadlineExceeded, after: 2 * time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := New(Config{Raft: fixedRaft{status: c.raft}, WhileLeader: noChange, ElectionTimeout: time.Second,
					RequestTimeout: 7 * time.Second, OthersMayHaveQuorum: func() bool { return !c.noneBetter }})
				s.Publish(c.before)
				if c.then != nil {
					time.AfterFunc(later, func() { c.then(s) })
				}
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
				defer cancel()
				began := time.Now()
				if err := s.AwaitQuorum(ctx); !errors.Is(err, c.want) || time.Since(began) != c.after {
					t.Errorf("%v after %v, want %v after %v", err, time.Since(began), c.want, c.after)
				}
			})
		})
	}
}
