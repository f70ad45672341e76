package raftactor

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/disktest"
	"troupe/raftactor/internal/fixture"
	"troupe/raftactor/internal/limits"
	"troupe/raftactor/internal/raftcore"
	"troupe/raftactor/internal/walactor"
)

var (
	clusterSeeds = flag.Uint64("cluster.seeds", 8, "number of seeds for TestCluster_SurvivesLossAndCrashes")
	clusterSeed  = flag.Uint64("cluster.seed", 0, "the first seed; only a run from 0 must have every kind of event")
)

func touches(m *rigMember) func(*raftpb.Message) bool {
	return func(p *raftpb.Message) bool { return p.GetTo() == uint64(m.id) || p.GetFrom() == uint64(m.id) }
}

// disturb does one random thing to a member or the network, and lets a tick pass.
func (r *clusterRig) disturb() {
	m := r.members[r.random.IntN(3)]
	switch n := r.random.IntN(60); {
	case !m.up && n < 10:
		m.start()
	case !m.up:
	case m.disk.Stopped():
		m.crash()
	case n == 0:
		m.disk.StopAt(1 + r.random.IntN(12))
	case n == 1:
		r.lose = touches(m)
	case n < 4:
		r.lose = func(*raftpb.Message) bool { return r.random.IntN(10) == 0 }
	default:
		m.put(r.random.IntN(20))
	}
	r.tick()
}

func TestCluster_SurvivesLossAndCrashes(t *testing.T) {
	installs, acked := 0, 0
	for i := range fixture.Shortened(*clusterSeeds, 2) {
		seed := *clusterSeed + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := newClusterRig(t, seed)
			for range 400 {
				r.disturb()
			}
			r.lose = nil
			for _, m := range r.members {
				m.crash()
				m.start()
			}
			r.converge()
			installs, acked = installs+r.installs, acked+len(r.acked)
		})
	}
	if *clusterSeed == 0 && (installs == 0 || acked == 0) {
		t.Errorf("%d snapshots were installed and %d puts acknowledged", installs, acked)
	}
}

// putInBatches keeps each append well below the rig's small segments, for which a follower would have no room.
func (m *rigMember) putInBatches(n int) {
	const batch = 10
	for ; n > 0; n -= batch {
		m.put(min(n, batch))
		m.rig.settle()
	}
}

// leaveBehind returns a deposed leader with tail uncommitted entries, which only a snapshot can bring up to date.
func (r *clusterRig) leaveBehind(tail int) *rigMember {
	old, _, _ := r.roles()
	r.lose = touches(old)
	old.putInBatches(tail)
	old.crash()
	leader, _, _ := r.roles()
	leader.putInBatches(150)
	r.tick()
	r.tick()
	old.start()
	r.settle()
	r.lose = nil
	return old
}

func TestInstall_SurvivesACrashAtEveryWrite(t *testing.T) {
	finished := 0
	for seed := range uint64(2) {
		for nth := 1; ; nth++ {
			r := newClusterRig(t, 100*seed+uint64(nth))
			m := r.leaveBehind(200 * int(seed))
			m.disk.StopAt(nth)
			r.until("a crash or an install", func() bool { return m.disk.Stopped() || r.installs > 0 })
			struck := m.disk.Stopped()
			m.crash()
			m.start()
			m.put(3)
			r.converge()
			m.crash() // the WAL must be readable with what followed, too
			m.start()
			r.converge()
			if finished += m.finished; !struck {
				break
			}
			if nth > 99 {
				t.Fatal("the install does not end")
			}
		}
	}
	if finished == 0 {
		t.Error("no crash came between the WAL record and the rename")
	}
}

func TestInstall_RefusedAndIgnoredSnapshotsLeaveNothing(t *testing.T) {
	r := newClusterRig(t, 1)
	leader, follower, _ := r.roles()
	for want, spoil := range map[string]func(meta *raftpb.SnapshotMetadata, size *int64){
		"<nil>":                     func(*raftpb.SnapshotMetadata, *int64) {},
		"unexpected end":            func(_ *raftpb.SnapshotMetadata, size *int64) { *size /= 2 },
		"it holds index":            func(m *raftpb.SnapshotMetadata, _ *int64) { *m.Index += 10 },
		"its members are not those": func(m *raftpb.SnapshotMetadata, _ *int64) { m.ConfState.Learners = []uint64{9} },
		"invalid snapshot message":  func(m *raftpb.SnapshotMetadata, _ *int64) { m.ConfState = nil },
	} {
		snapshot, database, size, err := leader.client.Snapshots().Open(t.Context())
		r.check(err)
		spoil(snapshot.Metadata, &size)
		err = follower.client.Snapshots().Receive(t.Context(), &raftpb.Message{Type: raftpb.MsgSnap.Enum(),
			From: new(uint64(leader.id)), To: new(uint64(follower.id)), Term: snapshot.Metadata.Term, Snapshot: snapshot},
			io.LimitReader(database, size))
		if r.converge(); !strings.Contains(fmt.Sprint(err), want) || r.installs > 0 {
			t.Errorf("want %q, got %v and %d installs", want, err, r.installs)
		}
	}
}

func TestInstall_AFailedSnapshotIsSentAgainAfterGrowingPauses(t *testing.T) {
	r := newClusterRig(t, 1)
	r.leaveBehind(0)
	sent := 0
	r.lose = func(m *raftpb.Message) bool {
		if m.GetType() == raftpb.MsgSnap {
			sent++
		}
		return m.GetType() == raftpb.MsgSnap
	}
	for range 100 {
		r.tick()
	}
	if sent != 4 {
		t.Errorf("%d snapshots in ten election timeouts", sent)
	}
	r.lose = nil
	r.converge()
}

func TestCluster_ALiveFollowerThatLagsNeedsNoSnapshot(t *testing.T) {
	r := newClusterRig(t, 1)
	leader, follower, _ := r.roles()
	r.tick()
	r.lose = func(m *raftpb.Message) bool { return m.GetType() == raftpb.MsgApp && touches(follower)(m) }
	for range 30 {
		leader.put(50)
		r.tick()
	}
	r.lose = nil
	if r.converge(); r.installs > 0 {
		t.Error("it was sent one")
	}
}

func TestCluster_NoEntriesAreKeptForADisconnectedFollower(t *testing.T) {
	r := newClusterRig(t, 1)
	leader, follower, _ := r.roles()
	r.tick()
	follower.crash()
	for range 3 { // all within one tick
		leader.put(150)
		r.settle()
	}
	follower.start()
	if r.converge(); r.installs != 1 {
		t.Errorf("%d snapshots were installed", r.installs)
	}
}

func TestCluster_ClientsCannotDisplaceReplication(t *testing.T) {
	r := newClusterRig(t, 1)
	leader, follower, _ := r.roles()
	leader.put(1)
	r.steps.Run(1000)
	var err error
	for i := 0; err == nil && i <= limits.InboxMessagesMax; i++ {
		err = follower.client.ReadIndexTo(actors.Reply[proto.Index]{})
	}
	if !errors.Is(err, ErrTooManyRequests) {
		t.Fatalf("the mailbox is not full: %v", err)
	}
	for _, p := range r.network {
		r.deliver(p)
	}
	r.network = nil
	r.steps.Run(1000)
	for _, p := range r.network {
		if p.from == follower && p.message.GetType() == raftpb.MsgAppResp && !p.message.GetReject() {
			return
		}
	}
	t.Error("the follower has not acknowledged the entry")
}

func TestCluster_AppendsInTheMailboxAreBounded(t *testing.T) {
	r := newClusterRig(t, 1)
	leader, follower, _ := r.roles()
	big := &raftpb.Message{Type: raftpb.MsgApp.Enum(), From: new(uint64(leader.id)), To: new(uint64(follower.id)),
		Term: new(uint64(1)), Entries: []*raftpb.Entry{fixture.PutEntry(1, 1, strings.Repeat("x", 1<<20))}}
	for range 2 {
		before := follower.client.ref.Depth(actors.Control)
		for range 100 {
			follower.client.Receive(big)
		}
		if n := follower.client.ref.Depth(actors.Control) - before; n != limits.InboxPeerBytesMax>>20 {
			t.Errorf("%d MiB were admitted", n)
		}
		r.settle()
	}
}

func TestCluster_AProposalThatNeverLeftGoesToTheNextLeader(t *testing.T) {
	r := newClusterRig(t, 1)
	leader, follower, _ := r.roles()
	leader.crash()
	follower.put(5)
	r.until("all answered", func() bool { return len(r.acked) == 5 })
	leader.start()
	r.converge()
}

func TestCluster_StepDownSkipsALaggardAndLosesNoProposal(t *testing.T) {
	for seed := range uint64(10) {
		r := newClusterRig(t, seed)
		leader, laggard, healthy := r.roles()
		r.lose = func(m *raftpb.Message) bool { return m.GetType() == raftpb.MsgApp && touches(laggard)(m) }
		leader.put(1)
		r.tick()
		r.lose = nil
		reply := actors.NewReply[struct{}]()
		r.check(leader.client.ref.Tell(actors.Control, &raftcore.Transfer{ToSuccessor: true, Answer: reply}))
		for _, m := range r.members {
			m.put(3)
		}
		r.converge()
		if _, err, done := reply.Poll(); !done || err != nil || !healthy.client.Status().IsLeader() || len(r.acked) != 10 {
			t.Errorf("seed %d: answered %t, %v, %+v, %d acknowledged", seed, done, err, healthy.client.Status(), len(r.acked))
		}
	}
}

func TestCluster_ALeaderWithAFullDiskStepsDown(t *testing.T) {
	for what, fill := range map[string]func(*rigMember){
		"database": func(m *rigMember) { m.databaseFull = true },
		"WAL":      func(m *rigMember) { m.client.complete(&raftcore.Persisted{Room: walactor.FreeSpace{Full: true}}) },
	} {
		r := newClusterRig(t, 1)
		leader, _, _ := r.roles()
		r.until("it steps down for its "+what, func() bool {
			fill(leader)
			return !leader.client.Status().IsLeader()
		})
	}
	r := newClusterRig(t, 1)
	for _, m := range r.members {
		m.databaseFull = true
	}
	leader, _, _ := r.roles()
	term := leader.client.Status().Term
	for range 3000 {
		r.tick()
	}
	if n := r.members[0].client.Status().Term - term; n > 0 {
		t.Errorf("%d elections in five minutes with all disks full", n)
	}
}

func TestCluster_AWipedMemberIsFailStoppedAndSilent(t *testing.T) {
	r := newClusterRig(t, 1)
	leader, follower, _ := r.roles()
	follower.crash()
	follower.disk = disktest.New(1)
	follower.start()
	r.until("expelled", func() bool { return errors.Is(follower.failStopped, ErrDataRolledBack) })
	leader.crash()
	r.lose = func(m *raftpb.Message) bool {
		if m.GetFrom() == uint64(follower.id) {
			t.Fatalf("it sent %v", m)
		}
		return false
	}
	for range 50 {
		r.tick()
	}
}

// Members whose ids share the low 16 bits and that start in the same millisecond give out the same request ids.
func TestCluster_EqualRequestIDsAreNotConfused(t *testing.T) {
	r := newClusterRig(t, 1)
	leader, follower, _ := r.roles()
	follower.client.ids.Prefix = leader.client.ids.Prefix
	follower.put(5)
	leader.put(5)
	if r.converge(); len(r.acked) != 10 {
		t.Errorf("%d of 10 were acknowledged", len(r.acked))
	}
}
