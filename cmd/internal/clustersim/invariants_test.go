package clustersim

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	gproto "google.golang.org/protobuf/proto"

	lifecycle "troupe/cmd/node/member"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/storeactor"
)

// invariant names a checker.
type invariant string

const (
	quorumDurability  invariant = "an applied entry is durable on a quorum"
	oneLeader         invariant = "one leader per term"
	logsMatch         invariant = "all members apply the same log"
	statesMatch       invariant = "every published state is the model's"
	revisionGrows     invariant = "a member's revision never decreases"
	linearizable      invariant = "the history is linearizable"
	watchComplete     invariant = "a watch sees every event once, in order"
	watchesInOrder    invariant = "the watches of a stream get their events in one order"
	leaseHolds        invariant = "no lease ends earlier than its holder was told"
	atMostOnce        invariant = "a request is applied at most once"
	truthfulResponse  invariant = "every request gets one true answer"
	standbyReplaces   invariant = "a standby replaces exactly one voter"
	liveness          invariant = "a healthy cluster makes progress"
	progress          invariant = "a working majority serves requests and keeps leases"
	leadershipSettles invariant = "leadership moves only from a bad disk to a better one"
	leaderPlaced      invariant = "the healthy voter with most reach and the highest priority comes to lead"
	transferRate      invariant = "placement waits a minute after any transfer"
	termDurable       invariant = "a member remembers the terms in which it led"
	snapshotMembers   invariant = "a snapshot record names the members at its index"
	backupRestores    invariant = "the archive restores the cluster's state"
	reportRestores    invariant = "what a member reports as restorable restores exactly"
	timeIsRight       invariant = "a restore by time is right or says that it is unsure"
	pruningKeeps      invariant = "pruning never removes a kept moment"
	staysEncrypted    invariant = "an encrypted chain gets no plaintext"
	backupRecovers    invariant = "the backup becomes healthy unaided"
	oneCluster        invariant = "two clusters never serve at once"
	bootstrappedEmpty invariant = "a cluster is founded only if no listed member has data, nor the backup"
	oneDisk           invariant = "a member ID runs on one disk"
	livingStays       invariant = "a member that has its data is not removed"
	writesLast        invariant = "no acknowledged write is lost"
	onlyVotersServe   invariant = "a learner serves no client"
	ownCluster        invariant = "no member joins a cluster that its list does not describe"
	ownVolume         invariant = "no member runs on another member's data"
	restoreComplete   invariant = "an automatic restore loses no archived write"
	supersededStays   invariant = "a superseded history does not serve once its member can know"
	drillHarmless     invariant = "a drill writes nothing to the archive of its original, and stops no member"
	unattended        invariant = "an unambiguous loss heals without an operator"
	filesAgree        invariant = "after a crash the WAL, the .snap files and the database agree"
	noFailStop        invariant = "no member panics or refuses to start"
)

// entry is an entry of the agreed log, with the model's state and answer after it.
type entry struct {
	index   proto.Index
	term    proto.Term
	request []byte
	model
	err error
	// appliedAt and time are the logical and the true time at which the first member applied it.
	appliedAt int64
	time      time.Duration
	// before and after are the memberships around the batch in which it was first applied.
	before, after *proto.Membership
	settings      sharedSettings
}

func (w *world) head() *entry { return w.log[len(w.log)-1] }

// visible returns the last entry that a read which begins now must see. The only member of a cluster reads without a
// round, so its writes take effect when it publishes them.
func (w *world) visible() proto.Index {
	if len(w.membership().Members) == 1 {
		return w.published
	}
	return w.head().index
}

func (w *world) membership() *proto.Membership { return w.configurations[len(w.configurations)-1] }

// recorder sees what raft hands to the store.
type recorder struct {
	p     *process
	store raftactor.Machine
}

func (r recorder) Install(install *proto.Install) error {
	r.p.installing = true
	if w := r.p.w; w.disks == nil && w.oneIn(4) {
		r.p.crashIn = 1 + w.random.IntN(4)
	}
	return r.store.Install(install)
}

func (r recorder) Apply(b *proto.Batch) error {
	w, known := r.p.w, len(r.p.w.log)
	if w.crashes != nil {
		r.p.checkBatch(b)
	}
	for i := range b.Commands {
		c := &b.Commands[i]
		request, err := gproto.Marshal(c.Request)
		if i == len(b.Commands)-1 {
			r.p.checkStored(c, request)
		}
		switch index := int(c.Index); {
		case err != nil || index > len(w.log):
			w.fail(logsMatch, "%s applies entry %d after %d: %v", r.p.Name, index, len(w.log)-1, err)
		case index == len(w.log):
			w.commit(c, request)
		case w.log[index].term != c.Term || !bytes.Equal(w.log[index].request, request):
			w.fail(logsMatch, "%s applies another entry %d: term %d, %v", r.p.Name, index, c.Term, c.Request)
		}
	}
	if len(w.log) > known && len(w.log) > len(w.initialMembers) {
		w.reconfigure(b.Membership)
		w.checkRevocations(b.Membership)
		for _, e := range w.log[known:] {
			e.after = w.membership()
		}
	}
	return r.store.Apply(b)
}

// commit adds an entry that is applied for the first time.
func (w *world) commit(c *proto.Command, request []byte) {
	e := &entry{index: c.Index, term: c.Term, request: request, model: w.head().model, appliedAt: w.tick(), time: w.now()}
	e.before, e.after = w.membership(), w.membership()
	e.settings = w.settingsAfter(w.head().settings, c)
	w.log = append(w.log, e)
	if c.Request == nil {
		return
	}
	w.trace.Write(request)
	e.err = e.apply(c.Request)
	w.logf("entry %d of term %d: %v: revision %d, %v", c.Index, c.Term, c.Request, e.revision, e.err)
	id := idOf(c.Request)
	mayRepeat := id.user == "" && w.members[0].clockBehind > 0 // a member derives its request IDs from its clock
	if w.applied[id] != nil && !mayRepeat {
		w.fail(atMostOnce, "entry %d repeats %v", c.Index, c.Request)
	}
	if err := w.refused[id]; err != nil {
		w.fail(truthfulResponse, "entry %d was refused with %q", c.Index, err)
	}
	w.applied[id] = e
	// The leader may have committed the entry before it applied the last membership change.
	recent := w.configurations[max(0, len(w.configurations)-2):]
	if !slices.ContainsFunc(recent, func(m *proto.Membership) bool { return w.onQuorum(m, request) }) {
		w.fail(quorumDurability, "entry %d: %v", c.Index, c.Request)
	}
	switch {
	case e.err != nil:
	case w.crashes != nil:
		w.checkExpiry(c)
	case c.Request.LeaseCheckpoint != nil:
		w.count["lease checkpoint"]++
	case c.Request.LeaseRevoke != nil:
		w.leaseEnded(w.leases[c.Request.LeaseRevoke.ID-1])
	}
	w.followQueue(c.Request, e)
}

func (w *world) onQuorum(membership *proto.Membership, request []byte) bool {
	margin := 0
	for _, m := range membership.Members {
		switch {
		case m.IsLearner:
		case w.members[m.ID-1].disk.HoldsDurably(walDir, request):
			margin++
		default:
			margin--
		}
	}
	return margin > 0
}

// reconfigure follows the agreed membership, and starts a member that was added.
func (w *world) reconfigure(next *proto.Membership) {
	last := w.membership()
	for _, m := range w.members {
		switch was, is := last.Member(m.ID), next.Member(m.ID); {
		case was == nil && is != nil:
			w.note("member added", m)
			w.start(m)
		case was != nil && is == nil:
			w.note("member removed", m)
		case was != nil && was.IsLearner != is.IsLearner:
			w.note(string(w.learner.Role)+" learner promoted", m)
		default:
			continue
		}
		w.configurations = append(w.configurations, next)
	}
	voters, size := countVoters(next), len(w.initialMembers)
	if before := countVoters(last); before != voters {
		w.count[fmt.Sprintf("from %d to %d voters", before, voters)]++
	}
	if w.learner.Role == proto.LearnerStandby && (voters > size || voters < size-1 || len(next.Removed) > 1) {
		w.fail(standbyReplaces, "%d founders became %+v", size, *next)
	}
}

// checkPublished runs after every turn.
func (p *process) checkPublished() {
	w := p.w
	if p.troupe == nil || p.stopping || w.failure != nil {
		return
	}
	if p.refounded {
		p.checkUnmerged()
		return
	}
	if w.strangers != nil {
		p.checkStrangersKeptOut()
	}
	if w.accidents != nil {
		p.checkMembersListed()
		return
	}
	if w.forming != nil {
		p.followMembership()
		return
	}
	p.checkLeadership()
	if w.voters != nil {
		p.checkWithdrawal()
	}
	p.checkLife()
	if w.crashes != nil {
		p.checkReady()
	}
	s := p.troupe.Store.State()
	p.checkTimes(int64(s.Revision))
	if p.serving {
		if s.Revision < p.served {
			w.fail(revisionGrows, "%s serves revision %d after %d", p.Name, s.Revision, p.served)
		}
		p.served = s.Revision
	}
	if s == p.checked {
		return
	}
	w.published = max(w.published, s.Applied)
	p.checkState(s)
	if p.checked != nil && s.Applied < p.checked.Applied {
		w.fail(revisionGrows, "%s publishes index %d after %d", p.Name, s.Applied, p.checked.Applied)
	}
	if !p.indexFreed() && (p.checked == nil || w.oneIn(10)) {
		p.readKeys()
	}
	p.checked = s
}

// checkLife compares the member actor's state with what it publishes.
func (p *process) checkLife() {
	state, published := p.troupe.Member.State(), p.troupe.Serving
	if state == p.life {
		return
	}
	p.w.note("member "+state.String(), p.member)
	if p.life == lifecycle.Degraded && state == lifecycle.Serving {
		p.w.note("member recovered", p.member)
	}
	p.life = state
	switch state {
	case lifecycle.Serving:
		if self := p.troupe.Membership().Member(p.ID); !published.Ready() || self != nil && self.Name != p.Name {
			p.w.fail(liveness, "%s serves as %+v, ready: %t", p.Name, self, published.Ready())
		}
	case lifecycle.Draining:
		if !published.Stopping() {
			p.w.fail(liveness, "%s drains, but has not turned unready", p.Name)
		}
	}
}

func (p *process) checkLeadership() {
	w, status := p.w, p.troupe.Raft.Status()
	if status.Term != 0 && status.Term < p.led { // 0 until raft's first turn
		w.fail(termDurable, "%s led in term %d and is back in term %d", p.Name, p.led, status.Term)
	}
	if !status.IsLeader() || w.leaders[status.Term] == p.member {
		return
	}
	if other := w.leaders[status.Term]; other != nil {
		w.fail(oneLeader, "%s and %s lead in term %d", other.Name, p.Name, status.Term)
	}
	if w.note("election", p.member); w.faulty && w.disks != nil {
		w.checkHandOver(w.leader().member, p.member)
	}
	if w.network != nil {
		w.network.elected(w.now())
	}
	if p.damage != nil {
		w.note("damaged member leads", p.member)
	}
	p.electedAt = w.now()
	p.led, w.leaders[status.Term], w.highestTerm = status.Term, p.member, max(w.highestTerm, status.Term)
}

func (p *process) checkSnapFile(name string) {
	snapshot, err := raftactor.ReadSnapFile(p.disk, name)
	if err != nil {
		p.w.fail(snapshotMembers, "%s wrote %s: %v", p.Name, name, err)
		return
	}
	p.checkSnapshotMembers(name, proto.Index(snapshot.GetMetadata().GetIndex()), snapshot.GetMetadata().GetConfState())
}

// checkWALSnapshot runs when the process has ended. A WAL that cannot be read is left to the next start.
func (p *process) checkWALSnapshot() {
	if log, err := raftactor.InspectLog(p.disk, walDir, 0); err == nil && log.Start.Index > 0 {
		p.checkSnapshotMembers("the WAL", log.Start.Index, log.Start.ConfState)
	}
}

// checkSnapshotMembers accepts the membership before or after the batch in which the index was first applied.
func (p *process) checkSnapshotMembers(where string, index proto.Index, conf *raftpb.ConfState) {
	if p.w.forming != nil || p.refounded { // which have no model of the log
		return
	}
	w, e := p.w, p.w.log[index]
	before, after := raftactor.ConfStateOf(e.before), raftactor.ConfStateOf(e.after)
	if before.Equivalent(conf) != nil && after.Equivalent(conf) != nil {
		w.fail(snapshotMembers, "%s has %v at index %d in %s, want %v", p.Name, conf, index, where, after)
	}
	if w.restoredSize != 0 && len(w.initialMembers) == w.restoredSize && int(index) > w.restoredSize {
		w.count["snapshot after a restore"]++
	}
}

func (p *process) checkState(s *storeactor.State) {
	if err := p.w.log[s.Applied].differsFrom(s); err != nil {
		p.w.fail(statesMatch, "%s at index %d %v", p.Name, s.Applied, err)
	}
}

// differsFrom compares all but the keys with a store's state.
func (m *model) differsFrom(s *storeactor.State) error {
	type summary struct {
		revision, compacted int64
		leases              int
		authEnabled         bool
		authRevision        uint64
	}
	got := summary{int64(s.Revision), int64(s.Compacted), s.LeaseCount(), s.AuthEnabled, s.AuthRevision}
	if want := (summary{m.revision, m.compacted, len(m.leases), m.authEnabled, m.authRevision}); got != want {
		return fmt.Errorf("has %+v, want %+v", got, want)
	}
	for id := range m.leases {
		if _, ok := s.Lease(proto.LeaseID(id)); !ok {
			return fmt.Errorf("lacks lease %d", id)
		}
	}
	return nil
}

// readKeys reads all keys from the published state and compares them with the model at the same index.
func (p *process) readKeys() keyspace {
	view := p.troupe.Store.View()
	defer view.Release()
	return p.checkKeys(view, 0, p.w.log[view.State().Applied].keys)
}

// checkKeys reads all keys at a revision, or the current ones for 0.
func (p *process) checkKeys(view *storeactor.View, revision int64, want keyspace) keyspace {
	keys := keyspace{}
	result, err := view.Range(&pb.RangeRequest{Key: unbounded, RangeEnd: unbounded, Revision: revision})
	var response pb.RangeResponse
	if err == nil {
		p.w.decode(result.Body.Pieces, &response)
	}
	wellFormed := int(response.Count) == len(response.Kvs)
	for i, kv := range response.Kvs {
		keys[slotOf(kv.Key)] = recordOf(kv)
		wellFormed = wellFormed && (i == 0 || bytes.Compare(response.Kvs[i-1].Key, kv.Key) < 0)
	}
	if err != nil || !wellFormed || !maps.Equal(keys, want) {
		p.w.fail(statesMatch, "%s at index %d, revision %d has %v (%v), want %v", p.Name, view.State().Applied, revision,
			&response, err, want)
	}
	return keys
}

func (w *world) decode(pieces [][]byte, response gproto.Message) {
	if err := gproto.Unmarshal(bytes.Join(pieces, nil), response); err != nil {
		w.fail(truthfulResponse, "invalid %T: %v", response, err)
	}
}

// require waits for a condition that a cluster without faults must reach.
func (w *world) require(what string, condition func() bool) {
	if w.eventually(time.Minute, condition) {
		return
	}
	if w.mix.resizes && w.removalUnlearnt() {
		w.countException(removedVoterMissed)
		w.checkHistory()
		w.quorumLost = true
	} else {
		w.fail(liveness, "waited a minute until %s%s", what, w.describe())
	}
	w.suspend()
}

// requireOfAll is require for each current member.
func (w *world) requireOfAll(what string, condition func(*process) bool) {
	w.require(what, func() bool {
		return !slices.ContainsFunc(w.membership().Members, func(m proto.Member) bool {
			p := w.members[m.ID-1].process
			return !p.serving || !condition(p)
		})
	})
}

// checkRecovery runs after the faults have ended.
func (w *world) checkRecovery() {
	w.requireOfAll("all members serve", func(p *process) bool { return p.life == lifecycle.Serving })
	w.requireOfAll("all members write and read", func(p *process) bool {
		return w.writeRegisters(p, "root", w.newPut()) && w.readRegisters(p, "root")
	})
	w.requireOfAll("all requests are answered", func(p *process) bool { return len(p.calls) == 0 })
	w.requireOfAll("an auto learner votes", func(p *process) bool {
		return w.learner.Role != proto.LearnerAuto || !p.troupe.Raft.Status().Learner
	})
	w.require("abandoned leases expire", func() bool { return len(w.head().leases) == 0 })
	w.requireOfAll("all members catch up", func(p *process) bool {
		return int(p.troupe.Store.State().Applied) == len(w.log)-1
	})
	w.requireOfAll("all watches catch up", (*process).watchesCaughtUp)
	known := hashes{}
	w.requireOfAll("all members hash their keys", func(p *process) bool { return known.compare(p, 0, time.Minute) })
}
