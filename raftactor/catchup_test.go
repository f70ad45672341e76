package raftactor

import (
	"encoding/json"
	"fmt"
	"path"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/internal/fixture"
	"troupe/raftactor/internal/limits"
)

// newCatchUpRig returns a cluster whose members keep two segments unless somebody is behind.
func newCatchUpRig(t *testing.T, seed uint64, bytes int64) *clusterRig {
	r := newClusterRig(t, seed)
	r.configure = func(cfg *Config) { cfg.CatchUpBytes, cfg.SegmentsKept, cfg.SnapshotCount = bytes, 2, 50 }
	for _, m := range r.members {
		m.crash()
		m.start()
	}
	leader, _, _ := r.roles()
	leader.put(1)
	r.advance(0)
	return r
}

// checkpoint makes the member's state durable as a database would, which lets it release segments.
func (m *rigMember) checkpoint() {
	client, state := m.client, m.state
	content, err := json.Marshal(state)
	m.rig.check(err)
	client.ConfirmCommit(state.Index, func(err error) {
		if stored, _ := m.load(rigDatabase); err != nil || m.disk.Stopped() || stored.Index >= state.Index {
			return
		}
		m.rig.check(m.disk.WriteFile(rigDatabase, content))
		client.Checkpointed(state.Index, state.Term, nil, state.Membership)
	})
}

// advance writes rounds of 100 keys, about a segment each, and then lets the members purge.
func (r *clusterRig) advance(rounds int) {
	for i := range rounds + 30 {
		for _, m := range r.members {
			if m.up && i < rounds && m.client.Status().IsLeader() {
				m.putInBatches(100)
			}
		}
		r.tick()
		for _, m := range r.members {
			if m.up && i < rounds {
				m.checkpoint()
			}
		}
	}
}

func (m *rigMember) segments() []string {
	names, err := fixture.ListSegments(m.disk, rigWALDir)
	m.rig.check(err)
	return names
}

func (r *clusterRig) wantInstalls(n int) {
	r.t.Helper()
	if r.converge(); r.installs != n {
		r.t.Errorf("%d snapshots were installed, want %d", r.installs, n)
	}
}

func TestCatchUp_SegmentsAreKeptOnlyWhileAMemberIsAway(t *testing.T) {
	r := newCatchUpRig(t, 1, 1<<30)
	leader, follower, other := r.roles()
	kept := func() int { return max(len(leader.segments()), len(other.segments())) }
	if r.advance(8); kept() > 2 {
		t.Errorf("a healthy cluster keeps %d segments", kept())
	}
	follower.crash()
	if r.advance(8); kept() < 5 {
		t.Errorf("%d segments are kept for the member", kept())
	}
	follower.start()
	r.wantInstalls(0)
	if r.advance(0); kept() > 2 {
		t.Errorf("%d segments are kept after it has caught up", kept())
	}
}

// The returning member was the leader, and has entries that must be overwritten. The others have restarted meanwhile.
func TestCatchUp_ADeposedLeaderIsServedByOneThatRestarted(t *testing.T) {
	for seed := range uint64(3) {
		r := newCatchUpRig(t, seed, 1<<30)
		old, a, b := r.roles()
		r.lose = touches(old)
		old.put(300)
		r.settle()
		old.crash()
		r.lose = nil
		for _, m := range []*rigMember{a, b} {
			r.roles()
			r.advance(4)
			m.crash()
			m.start()
		}
		old.start()
		r.wantInstalls(0)
	}
}

func TestCatchUp_FallsBackToASnapshot(t *testing.T) {
	const enough = 1 << 30
	for name, c := range map[string]struct {
		bytes int64
		spoil func(leader *rigMember, segment string) error
	}{
		"too far behind":  {20 << 10, func(*rigMember, string) error { return nil }},
		"deleted segment": {enough, func(m *rigMember, segment string) error { return m.disk.Remove(segment) }},
		"damaged segment": {enough, func(m *rigMember, segment string) error {
			content, err := m.disk.ReadFile(segment)
			m.rig.check(err)
			content[len(content)/2] ^= 1
			return m.disk.WriteFile(segment, content)
		}},
		"little space": {enough, func(m *rigMember, _ string) error {
			m.disk.SetSpace(30 << 10)
			m.rig.advance(0)
			return nil
		}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newCatchUpRig(t, 1, c.bytes)
			leader, follower, _ := r.roles()
			follower.crash()
			r.advance(12)
			r.check(c.spoil(leader, path.Join(rigWALDir, leader.segments()[1])))
			follower.start()
			r.wantInstalls(1)
		})
	}
}

// etcdPeers is a transport whose peers all run etcd.
type etcdPeers struct{ *rigMember }

func (etcdPeers) IsEtcd(proto.MemberID) bool { return true }

// A backlog is counted in segments, so declaring them large exceeds etcd's limit without writing that much.
func TestCatchUp_TheTransportSaysWhoGetsEtcdsLimit(t *testing.T) {
	for etcd, installs := range map[bool]int{false: 0, true: 1} {
		r := newCatchUpRig(t, 1, 1<<30)
		configure := r.configure
		r.configure = func(cfg *Config) {
			configure(cfg)
			cfg.DatabaseBytes = func() int64 { return 1 << 30 } // so that the log is cheaper
			if etcd {
				cfg.Peers = etcdPeers{cfg.Peers.(*rigMember)}
			}
		}
		for _, m := range r.members {
			m.crash()
			m.start()
		}
		leader, follower, _ := r.roles()
		follower.crash()
		r.advance(8)
		leader.disk.SetSegmentBytes(2 * limits.CatchUpBytesEtcd / int64(len(leader.segments())))
		follower.start()
		r.wantInstalls(installs)
	}
}

// A leader that has installed a snapshot serves the entries after it, and not what its WAL holds before it.
func TestCatchUp_FromALeaderThatInstalledASnapshot(t *testing.T) {
	r := newCatchUpRig(t, 1, 1<<30)
	leader, a, b := r.roles()
	a.crash()
	r.advance(8)
	r.check(leader.disk.Remove(path.Join(rigWALDir, leader.segments()[1])))
	a.start()
	r.wantInstalls(1)
	b.crash()
	r.advance(8)
	leader.crash()
	b.start()
	r.until("a has served b", func() bool { return b.state.Index > leader.state.Index })
	leader.start()
	r.wantInstalls(1)
}

func TestCatchUp_OneSnapshotIsEnoughHoweverLongItTakes(t *testing.T) {
	for _, bytes := range []int64{0, 16 << 10} {
		r := newCatchUpRig(t, 1, bytes)
		leader, follower, _ := r.roles()
		follower.crash()
		r.advance(8)
		var held *raftpb.Message
		r.hold = func(m *raftpb.Message) bool {
			if m.GetType() == raftpb.MsgSnap {
				held = m
			}
			return m == held
		}
		follower.start()
		r.until("a snapshot", func() bool { return held != nil })
		snapshot, database, _, err := leader.client.Snapshots().Open(t.Context())
		r.check(err)
		r.advance(20)
		held.Snapshot, r.hold = snapshot, nil
		r.check(follower.client.Snapshots().Receive(t.Context(), held, database))
		leader.client.ReportSnapshot(follower.id, true)
		r.wantInstalls(1)
	}
}

func TestCatchUp_SurvivesACrashAtEveryWrite(t *testing.T) {
	for nth := 1; nth < 100; nth++ {
		r := newCatchUpRig(t, uint64(nth), 1<<30)
		leader, follower, _ := r.roles()
		follower.crash()
		r.advance(4)
		follower.start()
		follower.disk.StopAt(nth)
		r.until("a crash or the last entry", func() bool {
			return follower.disk.Stopped() || follower.state.Index == leader.state.Index
		})
		struck := follower.disk.Stopped()
		follower.crash()
		follower.start()
		if r.wantInstalls(0); !struck && nth > 2 {
			return
		}
	}
	t.Error("the catch-up does not end")
}

// No segment is released here, so no fault may lead to a snapshot.
func TestCatchUp_SurvivesLossAndCrashes(t *testing.T) {
	probes := 0
	for i := range fixture.Shortened(max(1, *clusterSeeds/2), 2) {
		seed := *clusterSeed + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := newCatchUpRig(t, seed, 1<<30)
			r.hold = func(m *raftpb.Message) bool {
				if m.GetType() == raftpb.MsgApp && m.GetIndex() == 0 {
					probes++
				}
				return false
			}
			for range 400 {
				r.disturb()
			}
			r.lose = nil
			for _, m := range r.members {
				m.crash()
				m.start()
			}
			r.wantInstalls(0)
		})
	}
	if *clusterSeed == 0 && probes == 0 {
		t.Error("nobody was served from the WAL")
	}
}
