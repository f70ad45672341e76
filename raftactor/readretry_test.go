package raftactor

import (
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/actors"
	"troupe/proto"
)

// startRead begins a linearizable read. The index is 0 until it succeeds.
func (m *rigMember) startRead() *proto.Index {
	index := new(proto.Index)
	m.rig.check(m.client.ReadIndexTo(actors.ReplyTo(func(i proto.Index, _ error) { *index = i })))
	return index
}

func TestReadRetry_ALateResponseCountsForItsOwnRoundOnly(t *testing.T) {
	r := newClusterRig(t, 1)
	_, follower, _ := r.roles()
	var late []*raftpb.Message
	r.lose = func(m *raftpb.Message) bool {
		if m.GetType() != raftpb.MsgReadIndexResp {
			return false
		}
		late = append(late, m)
		return true
	}
	first := follower.startRead()
	r.until("two retries", func() bool { return len(late) == 3 })
	second := follower.startRead()
	r.settle()
	for i, response := range late[:3] {
		follower.client.Receive(response)
		if r.settle(); *first == 0 || *second != 0 {
			t.Fatalf("after answer %d to the first read, the reads have the indexes %d and %d", i, *first, *second)
		}
	}
}

func TestReadRetry_ComesWithinAShortElectionTimeout(t *testing.T) {
	r := newClusterRig(t, 1)
	r.configure = func(cfg *Config) { cfg.TickInterval, cfg.RequestTimeout = 10*time.Millisecond, 5*time.Second }
	for _, m := range r.members {
		m.crash()
		m.start()
	}
	r.runFor(time.Second)
	_, follower, _ := r.roles()
	r.lose = func(m *raftpb.Message) bool { return m.GetType() == raftpb.MsgReadIndex }
	index := follower.startRead()
	r.settle()
	r.lose = nil
	if r.runFor(110 * time.Millisecond); *index == 0 {
		t.Error("the lost request was not repeated")
	}
}

func TestReadRetry_WarnsOncePerTimeout(t *testing.T) {
	r := newClusterRig(t, 1)
	var log strings.Builder
	r.configure = func(cfg *Config) {
		cfg.Logger = zerolog.New(&log)
		cfg.TickInterval = 100 * time.Millisecond
		cfg.RequestTimeout = 7 * time.Second
	}
	for _, m := range r.members {
		m.crash()
		m.start()
	}
	r.runFor(5 * time.Second)
	_, follower, _ := r.roles()
	readFor10s := func(late, timedOut int) {
		t.Helper()
		for range 100 {
			follower.startRead()
			r.settle()
			r.runFor(100 * time.Millisecond)
		}
		text := log.String()
		if strings.Count(text, "took too long, retrying") != late || strings.Count(text, "slow network") != timedOut {
			t.Errorf("want %d and %d warnings in:\n%s", late, timedOut, text)
		}
	}
	readFor10s(0, 0)
	r.lose = func(m *raftpb.Message) bool { return m.GetType() == raftpb.MsgReadIndex }
	readFor10s(20, 1)
}
