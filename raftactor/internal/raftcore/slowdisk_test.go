package raftcore

import (
	"fmt"
	"slices"
	"testing"
	"testing/cryptotest"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	pb "google.golang.org/protobuf/proto"

	"troupe/proto"
	"troupe/raftactor/internal/fixture"
	"troupe/raftactor/internal/membership"
)

const hangs = 1 << 30

// diskRig runs cores on a network without delay. Each has a disk that syncs all it was given in a number of ticks.
type diskRig struct {
	t       *testing.T
	members []*diskRigMember
	ids     uint64
	puts    fixture.ResponseCount
}

type diskRigMember struct {
	*Core
	inbox     []Message
	dead      bool
	syncTicks int
	// syncing is the last append of the running sync, which began at the tick syncBegan.
	syncing   uint64
	syncBegan int
}

func newDiskRig(t *testing.T, size int, seed uint64) *diskRig {
	cryptotest.SetGlobalRandom(t, seed) // raft's election timeouts
	r := &diskRig{t: t}
	voters := []uint64{1, 2, 3, 4, 5}[:size]
	members := fixture.Membership([]proto.MemberID{1, 2, 3, 4, 5}[:size]...)
	for _, id := range voters {
		c, err := New(Config{Member: proto.MemberID(id), ElectionTicks: 10, HeartbeatTicks: 1, RequestTicks: 70,
			AppliedAtStart: proto.Index(size), SnapshotCount: 1e6, CatchUpEntries: 1e6, Members: members,
			Logger: quietLogger{}, NextID: func() uint64 { r.ids++; return r.ids },
			Log: NewMemLog(0, 0, fixture.LogState(1, 1, uint64(size)), &raftpb.ConfState{Voters: voters},
				membership.BootstrapEntries(members.Members))})
		if err != nil {
			t.Fatal(err)
		}
		r.members = append(r.members, &diskRigMember{Core: c})
	}
	r.awaitLeader(100)
	return r
}

// turn gives a member its messages and executes the effects. The store applies at once.
func (r *diskRig) turn(m *diskRigMember) {
	inbox := m.inbox
	m.inbox = nil
	for _, message := range inbox {
		m.Handle(message)
	}
	for _, e := range m.Advance() {
		switch e := e.(type) {
		case SendPeers:
			for _, message := range e.Messages {
				to := r.members[message.GetTo()-1]
				to.inbox = append(to.inbox, &Receive{Message: pb.CloneOf(message)})
			}
		case HandOver:
			for _, waiter := range e.Work.Waiters {
				if waiter != nil {
					waiter.Answer.Send(nil)
				}
			}
			m.inbox = append(m.inbox, &Published{proto.Index(e.Work.Entries[len(e.Work.Entries)-1].GetIndex())})
		case Refuse:
			e.Answer.Fail(e.Err)
		}
	}
	if m.syncing <= m.appends.durable && m.appends.last > m.appends.durable {
		m.syncing, m.syncBegan = m.appends.last, m.now
	}
	if m.syncing > m.appends.durable && m.now-m.syncBegan >= m.syncTicks {
		m.inbox = append(m.inbox, &Persisted{UpTo: m.syncing})
	}
}

func (r *diskRig) alive() []*diskRigMember {
	return slices.DeleteFunc(slices.Clone(r.members), func(m *diskRigMember) bool { return m.dead })
}

func (r *diskRig) tick() {
	for _, m := range r.alive() {
		m.inbox = append(m.inbox, &Tick{1})
	}
	for range 10_000 {
		busy := slices.DeleteFunc(r.alive(), func(m *diskRigMember) bool { return len(m.inbox) == 0 })
		if len(busy) == 0 {
			return
		}
		for _, m := range busy {
			r.turn(m)
		}
	}
	r.t.Fatal("the cluster does not come to rest")
}

// load lets ticks pass, with a put on one of the given members in each.
func (r *diskRig) load(ticks int, through ...*diskRigMember) {
	for i := range ticks {
		r.ids++
		m := through[i%len(through)]
		m.inbox = append(m.inbox, &Propose{ID: r.ids, Entry: &raftpb.Entry{Data: fixture.EncodedPut(r.ids, "k", 0)},
			Request: &etcdserverpb.InternalRaftRequest{Put: &etcdserverpb.PutRequest{}}, Answer: &r.puts})
		r.tick()
	}
}

// awaitLeader returns the leader and the living followers, once it has applied an entry of its term.
func (r *diskRig) awaitLeader(ticks int) (*diskRigMember, []*diskRigMember) {
	r.t.Helper()
	for range ticks {
		r.tick()
		alive := r.alive()
		if i := slices.IndexFunc(alive, func(m *diskRigMember) bool { return m.view.Status.LeaderTerm != 0 }); i >= 0 {
			return r.alive()[i], slices.Delete(alive, i, i+1)
		}
	}
	r.t.Fatalf("no leader within %d ticks", ticks)
	return nil, nil
}

func (r *diskRig) wantAnswered(puts int) {
	r.t.Helper()
	for range 70 {
		r.tick()
	}
	if r.puts != (fixture.ResponseCount{OK: puts}) {
		r.t.Errorf("answers to %d puts: %+v", puts, r.puts)
	}
}

func TestSlowDisk_FailsNoPutAndElectsOnlyForAMuchBetterDisk(t *testing.T) {
	for _, c := range []struct {
		size, leader, follower, others int // ticks per sync
		elections                      proto.Term
	}{
		{size: 1, leader: 30},
		{size: 3, leader: 6, follower: 6, others: 6},
		{size: 3, leader: 12, follower: 12, others: 12},
		{size: 3, leader: 30, follower: 30, others: 30},
		{size: 5, leader: 30, follower: 30, others: 30},
		{size: 3, leader: 30, follower: 12, others: 12},
		{size: 3, leader: 12},
		{size: 3, follower: 30},
		{size: 3, leader: 30, follower: 30}, // a new leader would need one of the slow disks too
		{size: 3, leader: 30, elections: 1},
		{size: 5, leader: 30, follower: 30, elections: 1},
	} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			r := newDiskRig(t, c.size, 1)
			leader, followers := r.awaitLeader(1)
			term := leader.term
			leader.syncTicks = c.leader
			for i, m := range followers {
				if m.syncTicks = c.others; i == len(followers)-1 {
					m.syncTicks = c.follower
				}
			}
			r.load(300, r.members...)
			r.wantAnswered(300)
			for _, m := range r.members {
				if m.term != term+c.elections {
					t.Errorf("member %v has seen %d elections, want %d", m.cfg.Member, m.term-term, c.elections)
				}
			}
		})
	}
}

func TestSlowDisk_AHungLeaderIsReplacedAfterTwoElectionTimeouts(t *testing.T) {
	r := newDiskRig(t, 3, 1)
	old, followers := r.awaitLeader(1)
	old.syncTicks = hangs
	r.load(21, followers...)
	if old.leads() || old.leader == 0 {
		t.Fatalf("the leader is %v, and %v hangs", old.leader, old.cfg.Member)
	}
	r.load(100, followers...)
	r.wantAnswered(121)
	if old.view.Status.DiskStalledTicks == 0 {
		t.Error("the old leader does not report its disk")
	}
}

func TestSlowDisk_AHungLeaderIsReplacedWhenTheOthersCanCommitAgain(t *testing.T) {
	r := newDiskRig(t, 3, 1)
	old, followers := r.awaitLeader(1)
	term := old.term
	old.syncTicks, followers[0].syncTicks = hangs, 300
	r.load(290, followers[1])
	if old.term != term || !old.leads() {
		t.Fatal("an election was held, which no two disks could win")
	}
	followers[0].syncTicks = 0
	if r.load(5, followers[1]); old.leads() {
		t.Error("it still leads")
	}
}

func TestSlowDisk_AnElectionEndsAlthoughSyncsOutlastItsTimeout(t *testing.T) {
	for seed := range uint64(20) {
		for _, syncTicks := range []int{12, 30} {
			r := newDiskRig(t, 3, seed)
			old, _ := r.awaitLeader(1)
			for _, m := range r.members {
				m.syncTicks = syncTicks
			}
			r.load(40+int(seed), old)
			old.dead = true
			next, _ := r.awaitLeader(20 * syncTicks)
			term := next.term
			if r.load(200, next); next.term != term || next.role != raft.StateLeader {
				t.Errorf("seed %d, %d ticks per sync: the leader of term %d did not last", seed, syncTicks, term)
			}
		}
	}
}

func TestSlowDisk_ACandidateDoesNotLeadBeforeItsTermIsDurable(t *testing.T) {
	r := newDiskRig(t, 3, 1)
	old, followers := r.awaitLeader(1)
	next, term := followers[0], old.term
	next.syncTicks = 5
	old.node.TransferLeader(uint64(next.cfg.Member))
	if r.tick(); next.term != term+1 || next.leads() {
		t.Fatalf("before its sync it is %v in term %d, after term %d", next.role, next.term, term)
	}
	if leader, _ := r.awaitLeader(15); leader != next || next.term != term+1 {
		t.Errorf("%v leads in term %d, after term %d", leader.cfg.Member, leader.term, term)
	}
}

func TestFullDisk_TheLeaderHandsOverOnlyToASoundDisk(t *testing.T) {
	fill := func(m *diskRigMember) { m.cfg.DatabaseFull = func() bool { return true } }
	for name, spoil := range map[string]func(*diskRigMember){
		"full": fill,
		"hung": func(m *diskRigMember) { m.syncTicks = hangs },
	} {
		for bad := range 3 { // one follower, the other, both
			t.Run(fmt.Sprint(name, bad), func(t *testing.T) {
				r := newDiskRig(t, 3, 1)
				old, followers := r.awaitLeader(1)
				want, wantTerm := old, old.term
				for i, m := range followers {
					if bad == i || bad == 2 {
						spoil(m)
					} else {
						want, wantTerm = m, old.term+1
					}
				}
				r.load(25, old)
				fill(old)
				if r.load(300, old); !want.leads() || want.term != wantTerm {
					t.Errorf("member %v is %v in term %d, want the leader of term %d", want.cfg.Member, want.role,
						want.term, wantTerm)
				}
			})
		}
	}
}

func TestFullDisk_AFailedHandOverIsRepeatedWithoutBackOff(t *testing.T) {
	r := newDiskRig(t, 3, 1)
	old, followers := r.awaitLeader(1)
	for _, m := range followers {
		m.syncTicks = 15 // longer than raft waits for a successor
	}
	r.load(20, old)
	old.cfg.DatabaseFull = func() bool { return true }
	r.load(5, old)
	for range 10 * handOverRetryElections {
		r.tick()
	}
	if old.leads() {
		t.Error("it still leads")
	}
}

func TestSlowDisk_AHandOverCostsTheOldLeadersPutsNoThirdSync(t *testing.T) {
	r := newDiskRig(t, 3, 1)
	old, _ := r.awaitLeader(1)
	old.syncTicks = 30
	r.load(2, old)                    // the second put waits for the sync of the first, and then for its own
	old.office.retryAt = old.now + 40 // the new term arrives during the second sync
	r.wantAnswered(2)
	if old.leads() {
		t.Error("it still leads")
	}
}

func TestSlowDisk_AnOldAppendDoesNotVouchForEntriesThatWereWrittenAgain(t *testing.T) {
	r := newDiskRig(t, 3, 1)
	leader, followers := r.awaitLeader(1)
	m, base, term := followers[0], leader.log.last(), uint64(leader.term)
	receive := func(leaderTerm, entryTerm, commit uint64) {
		m.onReceive(&raftpb.Message{Type: raftpb.MsgApp.Enum(), From: new(uint64(leader.cfg.Member)),
			To: new(uint64(m.cfg.Member)), Term: &leaderTerm, Index: &base, LogTerm: &term, Commit: &commit,
			Entries: []*raftpb.Entry{{Index: new(base + 1), Term: &entryTerm}}})
		m.Advance()
	}
	receive(term, term, base)
	first := m.appends.last
	receive(term+1, term+1, base)
	receive(term+2, term, base+1)
	for _, upTo := range []uint64{first, m.appends.last} {
		m.Handle(&Persisted{UpTo: upTo})
		applies := slices.ContainsFunc(m.Advance(), func(e Effect) bool { _, ok := e.(HandOver); return ok })
		if applies != (upTo != first) {
			t.Errorf("with append %d of %d durable, the entry is applied: %t", upTo, m.appends.last, applies)
		}
	}
}

func TestSlowDisk_ASnapshotAndANewSegmentDoNotMakeAnEqualDiskLookSlow(t *testing.T) {
	r := newDiskRig(t, 3, 1)
	leader, followers := r.awaitLeader(1)
	term := leader.term
	followers[0].syncTicks, followers[1].syncTicks = 6, 6
	leader.syncTicks = (3+4)*6 + 1
	r.load(1, leader)
	for i := range leader.syncTicks {
		if i == 3*6 {
			leader.inbox = append(leader.inbox, &SnapshotSaved{Index: 1})
		}
		r.tick()
	}
	if r.wantAnswered(1); leader.term != term {
		t.Error("it handed leadership over")
	}
}
