package clustersim

import (
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/disktest"
)

const (
	logsUnmixed  invariant = "members apply the same entries, also if a term has had two leaders"
	rivalIsAlone invariant = "the first leader of a term that was won twice answers no stale read"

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
	w.found(3)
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
	write := func() bool { return w.leaderAmong(majority).process.putStray() }
	for range 1 + w.random.IntN(10) {
		w.require("a write", write)
	}
	acknowledged := w.leaderAmong(majority).process.troupe.Store.State().Applied
	outranks := term > w.leaderAmong(majority).process.troupe.Raft.Status().Term
	w.heal()
	for i := 0; i < 100 && !first.retired; i++ {
		if p := first.process; p.serving {
			w.spawn(p, func() { p.readAtLeast(acknowledged) })
		}
		w.sleep(w.upTo(w.cfg.Heartbeat))
	}
	if outranks { // it has needed two elections, so it is the others who cannot follow, and exit
		w.note("the first leader has the later term", first)
		return
	}
	w.require("the majority still writes", write)
	w.require("the first leader exits or follows", func() bool {
		return first.retired || first.process.serving && first.revision() == majority[0].revision()
	})
	if first.retired {
		w.note("the first leader exits", first)
	} else {
		w.note("the first leader follows", first)
	}
	if slices.ContainsFunc(majority, func(m *member) bool { return m.retired }) {
		w.fail(liveness, "a member of the majority has exited%s", w.describe())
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
		p.w.fail(rivalIsAlone, "%s reads at entry %d after entry %d", p.Name, index, acknowledged)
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
