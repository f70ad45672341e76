package raftactor

import (
	"errors"
	"fmt"
	"math"
	"testing"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/internal/fixture"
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
	request, done := fixture.PutRequest(fmt.Sprint("k", r.puts)), false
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
	const segment = 1 << 20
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

// Such a follower has no vote to write, so only the WAL's start can tell raft that the next segment is ready.
func TestCluster_AFollowerRestartsAtTheEndOfASegment(t *testing.T) {
	const segment = 1 << 20
	for _, left := range []int{segment / 500, segment / 100, segment / 20, segment / 8} {
		r := newClusterRig(t, 1)
		r.restartWith(segment)
		leader, follower, _ := r.roles()
		leader.mustPut(segment / 2)
		leader.mustPut(segment/2 - left)
		r.converge()
		for range 2 { // the first start may still have to write the commit index
			follower.crash()
			follower.start()
			r.converge()
		}
		follower.mustPut(segment / 10)
		r.converge()
	}
}

// A copy of a data directory lacks the segment's preallocated space, and a full disk does not give it back.
func TestCluster_AFollowerThatStartsOnAFullDiskUsesFreedSpace(t *testing.T) {
	const segment = 1 << 20
	r := newClusterRig(t, 1)
	r.restartWith(segment)
	leader, follower, _ := r.roles()
	leader.mustPut(segment / 100)
	r.converge()
	follower.crash()
	name := rigWALDir + "/0000000000000000-0000000000000000.wal"
	content, err := follower.disk.ReadFile(name)
	r.check(err)
	r.check(follower.disk.WriteFile(name, content[:segment/50]))
	follower.disk.SetSpace(segment / 4)
	follower.start()
	r.converge()

	follower.disk.SetSpace(-1)
	leader.mustPut(segment / 10)
	r.converge()
	follower.mustPut(1)
}

func TestCluster_StoresEntriesAboveItsMemoryBounds(t *testing.T) {
	r := newClusterRig(t, 1)
	r.configure = func(cfg *Config) { cfg.Memory = Memory{Proposals: 1 << 10, Log: 1 << 10, Backlog: 2 << 10} }
	r.restartWith(1 << 20)
	leader, follower, _ := r.roles()
	for range 3 {
		leader.mustPut(64 << 10)
		follower.mustPut(64 << 10)
	}
	r.converge()
}

func TestCluster_GoesOnWhenItsMemoryIsLowered(t *testing.T) {
	r := newClusterRig(t, 1)
	leader, follower, _ := r.roles()
	for _, bytes := range []int64{1 << 20, 1, 1 << 20} {
		for _, m := range r.members {
			m.client.LimitMemory(Memory{Log: bytes, Backlog: bytes})
		}
		leader.mustPut(1 << 10)
		follower.mustPut(1 << 10)
	}
	r.converge()
}

func TestEntryBytesMax_BoundsMaxRequestBytes(t *testing.T) {
	cfg := Config{MaxRequestBytes: math.MaxInt}
	if err := cfg.complete(); !errors.Is(err, ErrConfig) || cfg.MaxRequestBytes != EntryBytesMax {
		t.Errorf("the limit of requests is %d (%v)", cfg.MaxRequestBytes, err)
	}
}
