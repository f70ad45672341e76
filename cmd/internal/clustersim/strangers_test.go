package clustersim

import (
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/raftactor"
)

const (
	strangersSilent  invariant = "a member of another history answers no linearizable read"
	strangersKeptOut invariant = "raft does not talk to a member of another founding"
)

var strangerSuite = suite{simulate: simulateStrangers, seeds: 72, coverage: []string{
	"stranger returns", "stranger was only cut off", "stranger has another backup", "equal revisions",
	"member of another history stops", "its start is refused", "write acknowledged", "wiped member meets a laggard",
	"stranger was frozen", "the others compact", "empty founder meets a restored cluster",
}}

func TestStrangers(t *testing.T) { strangerSuite.run(t) }

// strangerRun is about a minority with the same IDs and terms as the others, and other data.
type strangerRun struct {
	members []*member
	// parted is set once the majority has a history of its own.
	parted bool
	// restored says that all logs are the same. Otherwise the strangers are from an earlier founding.
	restored bool
	// calm says that no fault keeps the members from comparing.
	calm bool
	// sentSnapshots are the members that have been sent a snapshot since the histories have parted.
	sentSnapshots []*member
	// overwritten have been seen with the model's data since.
	overwritten []*member
	// revisions has the revision after each entry, if all members must have the same.
	revisions map[proto.Index]proto.Revision
	// comeback is set in TestReusedTerms once the majority has a leader of its own.
	comeback *comeback
}

func simulateStrangers(t *testing.T, seed uint64, bug mutation) *world {
	w := newWorld(t, seed, 0x57, bug)
	w.cfg.StrictReconfigCheck = false
	w.cfg.SnapshotCount *= uint64(pick(w, 1, 100)) // the leader sends a snapshot or entries
	w.mix.resizes = true
	w.learner.Role = proto.LearnerManual
	w.strangers = &strangerRun{restored: w.oneIn(3), calm: w.oneIn(2)}
	w.bootstrap(pick(w, 3, 3, 5))
	return w.play(w.meetStrangers)
}

func (w *world) meetStrangers() {
	r := w.strangers
	switch {
	case !r.restored:
		w.bootstrapTwice()
	case len(w.members) == 3 && w.oneIn(2):
		w.wipeBesideALaggard()
	case w.oneIn(3):
		w.restoreBesideAnInitialMember()
	default:
		w.restoreFromTwoBackups()
	}
	r.parted = true
	w.heal()
	w.faulty = true
	for _, user := range users {
		if !r.calm || w.oneIn(2) {
			w.spawn(nil, func() { w.registerClient(user) })
		}
	}
	for i := 0; !r.calm && i < 4; i++ {
		w.injectFault()
		w.sleep(w.upTo(w.cfg.Election))
	}
	w.sleep(w.upTo(3 * w.cfg.Election))
	w.heal()
	for _, m := range r.members {
		w.require("the stranger stays down", func() bool { return m.retired || w.hasModelsData(m) })
		w.require("the stranger is removed", func() bool {
			return w.isRemoved(m.ID) || w.leader().changeMember(raftactor.RemoveMember, m.Member)
		})
	}
	w.checkRecovery()
	w.checkHistory()
}

// chooseStrangers makes a minority the strangers, and returns the others.
func (w *world) chooseStrangers() (majority []*member) {
	all := slices.Clone(w.members)
	w.random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	count := 1 + w.random.IntN(len(all)/2)
	w.strangers.members = all[:count]
	for _, m := range w.strangers.members {
		m.refounded = true
	}
	return all[count:]
}

// bootstrapTwice lets a majority lose its disks and found the cluster again, while the others are away.
func (w *world) bootstrapTwice() {
	for _, m := range w.members {
		m.refounded = true
		w.start(m)
	}
	w.require("the first cluster's writes end", func() bool { return w.count[strayWritesEnd] == len(w.members) })
	majority := w.chooseStrangers()
	w.require("the strangers have them", func() bool {
		return !slices.ContainsFunc(w.strangers.members, func(m *member) bool { return m.revision() < 2 })
	})
	w.sleep(w.cfg.Election)
	w.partition(majority, time.Hour)
	if p := w.strangers.members[0].process; w.oneIn(3) { // it may still lead when it wakes
		w.note("stranger was frozen", p.member)
		p.paused = true
	}
	for _, m := range majority {
		m.process.exit(true, time.Hour)
	}
	w.sleep(w.cfg.Election)
	old := w.strangers.members[0].revision()
	for _, m := range w.strangers.members {
		if m.process.paused {
			continue
		}
		if w.oneIn(2) {
			w.note("stranger was only cut off", m)
		} else {
			w.note("stranger returns", m)
			m.process.exit(false, time.Hour)
		}
	}
	for _, m := range majority {
		m.refounded = false
		w.newDisk(m)
	}
	w.startMajority(majority)
	target := proto.Revision(pick(w, int(old), 2+w.random.IntN(2*int(old))))
	for w.leader().revision() < target {
		w.require("a write", func() bool { return w.writeRegisters(w.leader(), "root", w.newPut()) })
	}
	if now := w.leader().revision(); now == old {
		w.count["equal revisions"]++
	} else if now > old && w.oneIn(2) {
		w.note("the others compact", majority[0])
		w.require("a compaction", func() bool {
			_, err := w.leader().propose(&pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: int64(now)}})
			return err == nil
		})
	}
	w.sleep(w.cfg.Election)
}

// restoreFromTwoBackups gives the strangers an earlier backup than the others.
func (w *world) restoreFromTwoBackups() {
	w.startInitialMembers()
	w.require("a write", func() bool { return w.writeRegisters(w.leader(), "root", w.newPut()) })
	earlier := w.leader().backup()
	w.restoreInto(len(w.initialMembers))
	majority := w.chooseStrangers()
	for _, m := range w.strangers.members {
		w.note("stranger has another backup", m)
		w.newDisk(m)
		check(m.restore(earlier, raftactor.LogMeta{Member: m.ID, Cluster: 1}, w.initialMembers))
		if w.oneIn(2) {
			w.start(m)
		}
	}
	w.strangers.parted = true
	w.startMajority(majority)
	for range w.random.IntN(10) {
		w.writeRegisters(w.leader(), "root", w.newPut())
	}
	for _, m := range w.strangers.members {
		w.start(m)
	}
}

// restoreBesideAnInitialMember leaves the strangers out of a restore, so they found an empty cluster whose log begins
// like the restored one. They meet the others only after those have gone on, when nothing but the count of revisions
// differs.
func (w *world) restoreBesideAnInitialMember() {
	const revisions = 200 // more than the run adds in entries that make none
	w.startInitialMembers()
	for range revisions {
		w.require("a write", func() bool { return w.writeRegisters(w.leader(), "root", w.newPut()) })
	}
	w.restoreInto(len(w.initialMembers))
	majority := w.chooseStrangers()
	w.partition(majority, time.Hour)
	for _, m := range w.strangers.members {
		w.note("empty founder meets a restored cluster", m)
		w.newDisk(m)
		w.start(m)
	}
	w.strangers.parted = true
	w.startMajority(majority)
	w.sleep(w.upTo(5 * w.cfg.Election))
}

// wipeBesideALaggard starts a member on an empty disk, where it meets only one that lacks acknowledged writes.
func (w *world) wipeBesideALaggard() {
	w.startInitialMembers()
	w.requireOfAll("all know that all have run", func(p *process) bool {
		return !slices.ContainsFunc(p.troupe.Membership().Members, func(m proto.Member) bool { return m.ClientURLs == nil })
	})
	majority := w.chooseStrangers()
	wiped, laggard, holder := w.strangers.members[0], majority[0], majority[1]
	w.partition([]*member{laggard}, time.Hour)
	w.require("a write", func() bool { return w.writeRegisters(holder.process, "root", w.newPut()) })
	w.note("wiped member meets a laggard", wiped)
	w.heal()
	holder.process.exit(true, time.Hour)
	wiped.process.exit(true, time.Hour)
	w.newDisk(wiped)
	w.strangers.parted = true
	w.partition([]*member{holder}, time.Hour)
	if w.oneIn(2) { // its start gets no answer, so only the comparison can stop it
		w.partition([]*member{wiped}, w.cfg.Election)
	}
	w.start(wiped)
	w.require("the wiped member stays down", func() bool { return wiped.retired })
}

func (w *world) startMajority(majority []*member) {
	for _, m := range majority {
		w.start(m)
	}
	w.require("the majority serves", func() bool {
		return !slices.ContainsFunc(majority, func(m *member) bool { return !m.process.serving })
	})
}

func (m *member) revision() proto.Revision {
	if m.process.troupe == nil {
		return 0
	}
	return m.process.troupe.Store.State().Revision
}

// hasModelsData reports whether a leader's snapshot has replaced the data of a stranger.
func (w *world) hasModelsData(m *member) bool {
	r := w.strangers
	if m.process.troupe == nil || !slices.Contains(r.sentSnapshots, m) {
		return false
	}
	s := m.process.troupe.Store.State()
	if int(s.Applied) >= len(w.log) { // it leads, and the model follows only the others
		return slices.Contains(r.overwritten, m)
	}
	same := int64(s.Revision) == w.log[s.Applied].revision
	if same && !slices.Contains(r.overwritten, m) {
		r.overwritten = append(r.overwritten, m)
	}
	return same
}

// readStrayKeys is the reader of a stranger that serves.
func (p *process) readStrayKeys() {
	w, r := p.w, p.w.strangers
	for r != nil && !p.drained {
		parted := r.parted
		index, err := ask(p, p.troupe.Raft.ReadIndexTo)
		if s := p.troupe.Store.State(); parted && err == nil && s.Applied >= index && !w.hasModelsData(p.member) {
			w.fail(strangersSilent, "%s answers at revision %d", p.Name, s.Revision)
		}
		w.sleep(w.upTo(w.cfg.Heartbeat))
	}
}

// checkStrangersKeptOut runs after every turn of the majority.
func (p *process) checkStrangersKeptOut() {
	w, r := p.w, p.w.strangers
	for _, m := range r.members {
		switch {
		case r.restored || w.isRemoved(m.ID) || p.troupe.Compare.DataStatus(m.ID) != proto.PeerAdmitted:
		case m.process == nil || m.process.dead || m.process.troupe == nil: // it sends nothing
		case r.calm:
			w.fail(strangersKeptOut, "%s admits %s", p.Name, m.Name)
		default:
			w.countException(strangerUnproved)
			w.quorumLost = true
		}
	}
}
