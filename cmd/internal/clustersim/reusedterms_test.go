package clustersim

import (
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/disktest"
)

const (
	logsUnmixed            invariant = "members apply the same entries, also if a term has had two leaders"
	duplicateLeaderIsAlone invariant = "the first leader of a term that was won twice answers no stale read"

	majorityStays invariant = "an outdated member does not make the majority exit"

	termWonTwice = "term won twice"
)

var reusedTermSuite = suite{simulate: simulateReusedTerm, seeds: 45, coverage: []string{
	termWonTwice, "the first leader was frozen", "the first leader was only cut off", "the first leader restarts",
	"the others reach a later term", "the first leader exits", "the first leader follows",
	"the first leader has the later term",
}}

func TestReusedTerms(t *testing.T) { reusedTermSuite.run(t) }

// simulateReusedTerm has no model of the log. It compares the members' revisions at each entry.
func simulateReusedTerm(t *testing.T, seed uint64, bug mutation) *world {
	w := newWorld(t, seed, 0x7e, bug)
	w.mix.resizes = true // so that there is no spare member
	w.learner.Role = proto.LearnerManual
	w.cfg.SnapshotCount *= uint64(pick(w, 1, 100)) // the entries come from the WAL or from memory
	w.strangers = &strangerRun{revisions: map[proto.Index]proto.Revision{}}
	w.bootstrap(3)
	return w.play(w.forgetAVote)
}

func (w *world) forgetAVote() {
	for _, m := range w.members {
		m.refounded = true
		w.start(m)
	}
	w.require("the first writes end", func() bool { return w.count[strayWritesEnd] == len(w.members) })
	w.sleep(w.cfg.Election)
	absent := w.leaderAmong(w.members)
	pair := slices.DeleteFunc(slices.Clone(w.members), func(m *member) bool { return m == absent })
	copies := map[*member]dataDirectory{pair[0]: w.copyDirectory(pair[0]), pair[1]: w.copyDirectory(pair[1])}
	absent.process.exit(false, time.Hour)

	if w.oneIn(4) { // so that two votes are forgotten
		w.leaderAmong(pair).process.exit(false, time.Hour)
		w.startMajority(pair)
	}
	first := w.leaderAmong(pair)
	forgetful := pair[1-slices.Index(pair, first)]
	term := first.process.troupe.Raft.Status().Term
	w.partition([]*member{first}, time.Hour)
	for range w.random.IntN(4) {
		w.spawn(first.process, func() { first.process.putStray() })
	}
	w.sleep(w.cfg.Heartbeat)
	w.keepAway(first)

	forgetful.process.exit(false, time.Hour)
	forgetful.mount(copies[forgetful])
	majority := []*member{absent, forgetful}
	w.startMajority(majority)
	if w.leaderAmong(majority).process.troupe.Raft.Status().Term == term {
		w.note(termWonTwice, forgetful)
	}
	if w.oneIn(3) {
		w.note("the others reach a later term", forgetful)
		w.leaderAmong(majority).process.exit(false, time.Hour)
		w.startMajority(majority)
	}
	w.meetAgain(first, term, majority)
}

func (w *world) keepAway(m *member) {
	switch w.random.IntN(4) {
	case 0:
		w.note("the first leader was only cut off", m)
	case 1:
		w.note("the first leader restarts", m)
		m.process.exit(w.oneIn(2), time.Hour)
	default:
		w.note("the first leader was frozen", m)
		m.process.paused = true
	}
}

func (w *world) meetAgain(first *member, term proto.Term, majority []*member) {
	back := &comeback{member: first, logEnds: map[uint64]uint64{}, reachedCommit: map[uint64]bool{}}
	w.strangers.comeback = back
	write := func() bool { return w.leaderAmong(majority).process.putStray() }
	for range 1 + w.random.IntN(10) {
		w.require("a write", write)
	}
	acknowledged := w.leaderAmong(majority).process.troupe.Store.State().Applied
	if term > w.leaderAmong(majority).process.troupe.Raft.Status().Term { // it has needed two elections
		w.note("the first leader has the later term", first)
	}
	w.heal()
	for i := 0; i < 100 && !first.retired; i++ {
		if p := first.process; p.serving {
			w.spawn(p, func() { p.readAtLeast(acknowledged) })
		}
		w.sleep(w.upTo(w.cfg.Heartbeat))
	}
	exited := func() bool { return slices.ContainsFunc(majority, func(m *member) bool { return m.retired }) }
	w.require("the first leader exits or follows", func() bool {
		return exited() || first.retired || first.process.serving && first.revision() == majority[0].revision()
	})
	if exited() {
		if !w.allowsException(outdatedElected, back.elected) {
			w.fail(majorityStays, "a member of the majority has exited%s", w.describe())
		}
		return
	}
	w.require("the majority still writes", write)
	if first.retired {
		w.note("the first leader exits", first)
	} else {
		w.note("the first leader follows", first)
	}
}

// comeback follows the elections in which the first leader is a candidate after its return.
type comeback struct {
	*member
	// logEnds has the candidate's last index in each term.
	logEnds map[uint64]uint64
	// reachedCommit has the terms in which the candidate got the vote of a member whose commit index its log reached.
	reachedCommit map[uint64]bool
	// elected is set once the candidate leads such a term.
	elected bool
}

// watchComeback takes each message that is sent.
func (p *process) watchComeback(m *raftpb.Message) {
	if p.w.strangers == nil || p.w.strangers.comeback == nil {
		return
	}
	c, term := p.w.strangers.comeback, m.GetTerm()
	granted := m.GetType() == raftpb.MsgVoteResp && !m.GetReject()
	switch {
	case p.member == c.member && m.GetType() == raftpb.MsgVote:
		c.logEnds[term] = m.GetIndex()
	case p.member == c.member && fromLeader(m):
		c.elected = c.elected || c.reachedCommit[term]
	case granted && proto.MemberID(m.GetTo()) == c.ID && c.logEnds[term] >= p.raft.commit:
		c.reachedCommit[term] = true
	}
}

func (w *world) leaderAmong(members []*member) (leader *member) {
	w.require("a leader", func() bool {
		if i := slices.IndexFunc(members, func(m *member) bool { return m.process.leads() }); i >= 0 {
			leader = members[i]
		}
		return leader != nil
	})
	return leader
}

// copyDirectory is a snapshot of a running member's volume.
func (w *world) copyDirectory(m *member) dataDirectory {
	copied := disktest.New(w.random.Uint64())
	copied.SetSegmentBytes(w.segmentBytes)
	copyTree(m.disk, copied, dataDir)
	return dataDirectory{disk: copied, database: imageOf(m.database)}
}

func (p *process) readAtLeast(acknowledged proto.Index) {
	if index, err := ask(p, p.troupe.Raft.ReadIndexTo); err == nil && index < acknowledged {
		p.w.fail(duplicateLeaderIsAlone, "%s reads at entry %d after entry %d", p.Name, index, acknowledged)
	}
}

// checkRevision runs after every turn.
func (p *process) checkRevision(revisions map[proto.Index]proto.Revision) {
	s := p.troupe.Store.State()
	if other, seen := revisions[s.Applied]; seen && other != s.Revision {
		p.w.fail(logsUnmixed, "%s has revision %d at entry %d, and another member %d", p.Name, s.Revision, s.Applied, other)
	}
	revisions[s.Applied] = s.Revision
}

func (p *process) putStray() bool {
	put := &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("stray")}}
	_, err := ask(p, func(a actors.Reply[*proto.Result]) error { return p.troupe.Raft.ProposeTo(put, a) })
	return err == nil
}
