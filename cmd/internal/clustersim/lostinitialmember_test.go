package clustersim

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"

	"troupe/cmd/internal/findings"
	"troupe/cmd/node"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/storeactor"
)

const (
	timelinesApart       invariant = "a founder that has lost its disk mixes no two histories"
	initialMemberListens invariant = "a founder that has lost its disk takes no write while a leader calls it"
	staysStopped         invariant = "a member of another history does not start again"

	strayWrite     = "write in a second founding"
	strayWritesEnd = "writer of a second founding ends"
)

var lostInitialMemberSuite = suite{simulate: simulateLostInitialMember, seeds: 36, coverage: []string{
	"founder starts first", "founder starts behind a partition", "second founding restarted", strayWrite,
	"founder starts under a leader", "member of another history stops", "its start is refused", "write acknowledged",
	"founder has another cluster ID",
}, rare: []uint64{50136, 50142}} // a member asks the second founding for its times

func TestLostInitialMembers(t *testing.T) { lostInitialMemberSuite.run(t) }

func simulateLostInitialMember(t *testing.T, seed uint64, bug mutation) *world {
	w := newWorld(t, seed, 0x1f, bug)
	w.cfg.StrictReconfigCheck = false
	w.cfg.MaxLearners = votersMax - 1
	w.cfg.SnapshotCount *= uint64(pick(w, 1, 100)) // the leader sends a snapshot or entries
	w.learner.Role = proto.LearnerManual
	w.mix.resizes = true
	w.mix.changePause = w.cfg.Heartbeat
	w.bootstrap(1)
	return w.play(w.loseInitialMember)
}

func (w *world) loseInitialMember() {
	w.startInitialMembers()
	initialMember := w.members[0]
	for range w.random.IntN(20) {
		w.writeRegisters(initialMember.process, "root", w.newPut())
	}
	w.faulty = true
	for _, user := range users {
		w.spawn(nil, func() { w.registerClient(user) })
	}
	w.growTo(3 + w.random.IntN(3))
	// A later entry makes the commit of the last change durable. Without that, the others may have no quorum.
	w.require("a write", func() bool { return w.writeRegisters(w.leader(), "root", w.newPut()) })
	grown := w.head().index
	w.requireOfAll("all know the members", func(p *process) bool { return p.troupe.Store.State().Applied >= grown })
	if w.restoredSince = w.oneIn(3); w.restoredSince {
		w.note("founder has another cluster ID", initialMember)
	}
	if w.oneIn(3) {
		w.bootstrapAgainUnderLeader(initialMember)
	} else {
		w.bootstrapAgain(initialMember)
	}
	for range w.random.IntN(4) {
		w.injectFault()
		w.sleep(w.upTo(w.cfg.Election))
	}
	w.heal()
	if !w.eventually(time.Minute, func() bool { return initialMember.retired || initialMember.reportsOtherCluster() }) {
		w.fail(liveness, "the founder does not exit%s", w.describe())
	}
	if !initialMember.retired {
		if !w.allowsException(initialMemberServesOn, w.restoredSince && initialMember.process != w.secondBootstrap) {
			w.fail(liveness, "the founder only reports the others%s", w.describe())
		}
		initialMember.retired = true // as doctor advises
		initialMember.process.exit(false, 0)
	}
	w.require("the founder is removed", func() bool {
		return w.isRemoved(initialMember.ID) || w.anyProcess().changeMember(raftactor.RemoveMember, initialMember.Member)
	})
	w.checkRecovery()
	w.checkHistory()
}

func (m *member) reportsOtherCluster() bool {
	if m.process.dead || m.process.troupe == nil {
		return false
	}
	isOtherCluster := func(f *dto.MetricFamily) bool { return f.GetName() == "troupe_rival_cluster" }
	return slices.ContainsFunc(must(m.process.troupe.Registry.Gather()), isOtherCluster)
}

// bootstrapAgain keeps the others away until the founder has taken writes on an empty disk.
func (w *world) bootstrapAgain(initialMember *member) {
	if w.oneIn(2) {
		w.note("founder starts first", initialMember)
		for _, p := range w.processes() {
			p.exit(true, time.Hour)
		}
	} else {
		w.note("founder starts behind a partition", initialMember)
		w.partition([]*member{initialMember}, time.Hour)
		initialMember.process.exit(true, time.Hour)
	}
	initialMember.refounded = true
	w.newDisk(initialMember)
	w.start(initialMember)
	w.secondBootstrap = initialMember.process
	w.require("the founder writes alone", func() bool { return w.count[strayWrite] > 0 })
	w.sleep(w.upTo(3 * w.cfg.Election))
	if w.oneIn(2) {
		w.note("second founding restarted", initialMember)
		initialMember.process.exit(w.oneIn(2), time.Hour)
	}
	w.heal()
	w.faulty = true
}

// bootstrapAgainUnderLeader starts the founder on an empty disk while the others run undisturbed.
func (w *world) bootstrapAgainUnderLeader(initialMember *member) {
	w.note("founder starts under a leader", initialMember)
	w.heal()
	initialMember.process.exit(true, time.Hour)
	w.sleep(3 * w.cfg.Election) // for the messages that faults have delayed
	w.require("another member leads", func() bool { return slices.ContainsFunc(w.processes(), (*process).leads) })
	initialMember.refounded = true
	w.newDisk(initialMember)
	w.start(initialMember)
	w.require("the founder stays down", func() bool { return initialMember.retired || w.count[strayWrite] > 0 })
	if w.count[strayWrite] > 0 {
		w.fail(initialMemberListens, "%s has taken %d", initialMember.Name, w.count[strayWrite])
	}
	w.faulty = true
}

// mainRefounded is main for a member whose history the model does not follow. Only its own client reaches it. A
// supervisor restarts it until it refuses to start.
func (p *process) mainRefounded() {
	w, cfg := p.w, p.w.cfg
	if w.starts != nil {
		p.mainWithFlags()
		return
	}
	cfg.Name = p.Name
	cfg.ForceNewCluster = p.forced
	cfg.AdvertisePeerURLs = must(node.ParseURLs("http://192.0.2.1:2380")) // so that it listens
	cluster := proto.ClusterID(1)
	if w.restoredSince {
		cluster++
	}
	var err error
	p.troupe, err = node.Assemble(cfg, node.Seams{
		Log: w.logger(p.Name), Clock: p, Dispatcher: p, Disk: slowDisk{p.disk, p}, OpenFile: p.openDatabase,
		Random: w.random.Float64, Fatal: func(_ string, reason any, stack []byte) { w.panicked(reason, stack) },
		Simulation: &node.Simulation{
			Identity: raftactor.LogMeta{Member: p.ID, Cluster: cluster}, Members: slices.Clone(w.initialMembers),
			Peer:      p.reachable,
			Transport: p, AskLearner: p.askLearner, InspectSnapshot: p.inspectSnapshot, Compare: p.compareData,
			Notify: func(n storeactor.Notify) storeactor.Notify { return n }, ReadIndex: w.wrapLeaseRound,
		},
	})
	switch {
	case isOtherTimeline(err), errors.Is(err, raftactor.ErrRemovedFromCluster),
		err != nil && strings.Contains(err.Error(), "has already been bootstrapped"):
		w.note("its start is refused", p.member)
		p.retired = true
		p.exit(false, 0)
		return
	case err != nil:
		w.fail(noFailStop, "%s does not start: %v", p.Name, err)
		return
	case p.contradicted:
		w.fail(staysStopped, "%s starts", p.Name)
	}
	p.troupe.Member.Begin(p)
	if p.troupe.Member.AwaitServing(context.Background()) {
		p.serving = w.strangers != nil && w.strangers.revisions != nil
		w.spawn(p, p.readStrayKeys)
		if w.strangers == nil || !w.strangers.parted {
			w.spawn(p, p.writeStrayKeys)
		}
	}
	failure := p.troupe.Member.AwaitStopped(context.Background()).Failure
	if errors.Is(failure, raftactor.ErrLogContradicts) && !isOtherTimeline(failure) {
		p.retired = true // it would exit at each start
	}
	if w.forcing && failure == nil { // it has exited as removed
		p.retired = true
	}
	if isOtherTimeline(failure) {
		w.note("member of another history stops", p.member)
		// It waits only so long for a bad disk.
		p.contradicted = len(must(findings.Read(p.disk, dataDir))) > 0 && w.now() > p.stalledUntil
	}
	p.exit(false, w.upTo(time.Second))
}

func isOtherTimeline(err error) bool {
	finding, _ := proto.FindingOf(err)
	return finding.Kind == proto.OtherTimeline
}

func (p *process) writeStrayKeys() {
	for range 1 + p.w.random.IntN(10) {
		if p.putStray() {
			p.w.note(strayWrite, p.member)
		}
		p.w.sleep(p.w.upTo(p.w.cfg.Election))
	}
	p.w.count[strayWritesEnd]++
}

// checkUnmerged runs after every turn. Only the first history has further members.
func (p *process) checkUnmerged() {
	if r := p.w.strangers; r != nil {
		if r.revisions != nil {
			p.checkRevision(r.revisions)
		}
		return
	}
	if members := p.troupe.Store.State().Membership; members != nil && len(members.Members) > 1 {
		p.w.fail(timelinesApart, "%s has acknowledged writes of its own, and applies those of the others", p.Name)
	}
}
