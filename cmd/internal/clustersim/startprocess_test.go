package clustersim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/cmd/node"
	lifecycle "troupe/cmd/node/member"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/transport/peerapi"
	"troupe/storeactor"
)

const (
	operatorErrorNeverServes invariant = "a member does not serve after a slip that its peers or its archive can show"
	soundStays               invariant = "a member whose operator has done nothing wrong neither exits nor is refused"
	remedyWorks              invariant = "a member serves once the cause of its refusal is gone"
	restartAsksNone          invariant = "an ordinary restart asks no peer before raft runs"

	// tokensMax bounds the tokens of a run. A member that was added has the ID of addedToken.
	tokensMax  = 4
	addedToken = 3
)

// startRun is about what operators do to the flags and volumes of members without auto. It has no model of the log.
type startRun struct {
	hosts map[*member]*startHost
	// opaque says that no member can compare data, as beside etcd.
	opaque bool
	// acknowledged is the last revision that each cluster has given to a write.
	acknowledged map[proto.ClusterID]int64
}

// startHost is a machine's flags, and what the checkers expect of its starts.
type startHost struct {
	name, state string
	token       proto.MemberID
	list        []*member
	force       bool
	// version is what it tells a starting peer.
	version string
	// operatorError, unless "", is why it must not serve. mayExit allows exits without forbidding that.
	operatorError string
	mayExit       bool
	// ordinary says that nothing about its files or flags needs the peers' word.
	ordinary bool
	// held counts its exits, refusals and postponements.
	held int
}

func (w *world) flagsOf(m *member) *startHost { return w.starts.hosts[m] }

// listing returns the cluster that a token and a list make. As in etcd, member IDs do not depend on the list.
func listing(token proto.MemberID, list []*member) (cluster proto.ClusterID, members []proto.Member) {
	cluster = proto.ClusterID(token) << 8
	for _, m := range list {
		cluster |= 1 << m.ID
		members = append(members, proto.Member{ID: idWith(token, m), Name: m.Name, PeerURLs: m.PeerURLs})
	}
	return cluster, members
}

func idWith(token proto.MemberID, m *member) proto.MemberID { return token<<8 | m.ID }

func (p *process) startFlags() node.Config {
	h, cfg := p.w.flagsOf(p.member), p.w.cfg
	var listed []string
	for _, m := range h.list {
		listed = append(listed, p.w.flagsOf(m).name+"="+m.PeerURLs[0])
	}
	cfg.Name = h.name
	cfg.InitialCluster = strings.Join(listed, ",")
	cfg.InitialClusterState = h.state
	cfg.InitialClusterToken = fmt.Sprint(h.token)
	cfg.AdvertisePeerURLs = must(node.ParseURLs(p.PeerURLs[0]))
	cfg.ForceNewCluster = h.force
	return cfg
}

// mainWithFlags is main for a member of a startRun, under a supervisor that restarts it.
func (p *process) mainWithFlags() {
	w, h := p.w, p.w.flagsOf(p.member)
	cluster, members := listing(h.token, h.list)
	identity := raftactor.LogMeta{Member: idWith(h.token, p.member), Cluster: cluster}
	members[slices.Index(h.list, p.member)].Name = h.name
	if h.state == "existing" { // it joins the cluster of the first listed member
		identity.Member = idWith(addedToken, p.member)
		if first := h.list[0].process; first != nil && first.troupe != nil {
			identity.Cluster = first.troupe.Meta.Cluster
		}
	}
	troupe, err := node.Assemble(p.startFlags(), node.Seams{
		Log: w.logger(p.Name), Clock: p, Dispatcher: p, Disk: slowDisk{p.disk, p}, OpenFile: p.reopenDatabase,
		Random: w.random.Float64, Fatal: func(_ string, reason any, stack []byte) { w.panicked(reason, stack) },
		Simulation: &node.Simulation{
			Identity: identity, Members: members, Peer: p.reachableAtStart, Compare: p.compareUnlessOpaque,
			PeerVersion: func(url string) string { return w.flagsOf(w.machineAt(url)).version },
			Transport:   p, AskLearner: p.askLearner, InspectSnapshot: p.inspectSnapshot, ReadIndex: w.wrapLeaseRound,
			Notify: func(n storeactor.Notify) storeactor.Notify { return n }, Backup: p.wireBackup, Store: bucketClient{p},
			Waits: true,
			Searching: func(c *lifecycle.Client) { // nothing else delays a start here
				p.searching = c
				w.note("founding postponed", p.member)
				h.held++
			},
		},
	})
	if err != nil {
		p.endRun("start refused", err)
		return
	}
	p.troupe = troupe
	troupe.Member.Begin(p)
	if p.serving = troupe.Member.AwaitServing(context.Background()) && !p.drained; p.serving && h.operatorError != "" {
		w.fail(operatorErrorNeverServes, "%s serves, although %s", p.Name, h.operatorError)
	}
	failure := troupe.Member.AwaitStopped(context.Background()).Failure
	if !p.signalled {
		p.endRun("member exits", failure)
		return
	}
	p.stopping = true
	if err := errors.Join(failure, troupe.Stop(context.Background())); err != nil {
		w.fail(noFailStop, "%s does not stop: %v", p.Name, err)
	}
	p.exit(false, w.upTo(time.Second))
}

func (p *process) endRun(event string, cause error) {
	w, h := p.w, p.w.flagsOf(p.member)
	w.note(event, p.member)
	w.logf("%s: %v", p.Name, cause)
	if h.held++; h.operatorError == "" && !h.mayExit {
		w.fail(soundStays, "%s: %s: %v", p.Name, event, cause)
	}
	p.exit(false, w.upTo(time.Second))
}

func (p *process) reachableAtStart(peerURL string) *node.Troupe {
	if p.troupe == nil && p.w.flagsOf(p.member).ordinary {
		p.w.fail(restartAsksNone, "%s asks %s", p.Name, peerURL)
	}
	return p.reachable(peerURL)
}

func (p *process) compareUnlessOpaque(ctx context.Context, to proto.Member, q peerapi.DataQuestion) (
	peerapi.DataResponse, error) {
	if !p.w.starts.opaque {
		return p.compareData(ctx, to, q)
	}
	p.w.sleep(p.w.upTo(p.w.latency))
	return peerapi.DataResponse{}, peerapi.ErrCannotCompare
}

// insist repeats a request at a member until it is acknowledged, or refused for the reason that it has been applied.
func (w *world) insist(m *member, r func() *pb.InternalRaftRequest, applied error) {
	w.require(m.Name+" takes a write", func() bool {
		p := m.process
		return p.call("write", 3*w.cfg.Election, func() bool {
			_, err := ask(p, func(a actors.Reply[*proto.Result]) error { return p.troupe.Raft.ProposeTo(r(), a) })
			return err == nil || errors.Is(err, applied)
		})
	})
}

// putAt writes, and checks that the member's cluster has kept the earlier writes.
func (w *world) putAt(m *member, count int) {
	for range count {
		w.insist(m, func() *pb.InternalRaftRequest {
			return &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: keyOf(w.random.IntN(3)), Value: fmt.Append(nil, w.tick())}}
		}, nil)
		t := m.process.troupe
		if t == nil {
			continue // it has restarted since its answer
		}
		revision, known := int64(t.Store.State().Revision), w.starts.acknowledged
		if revision < known[t.Meta.Cluster] {
			w.fail(revisionGrows, "%s writes at revision %d, after %d", m.Name, revision, known[t.Meta.Cluster])
		}
		known[t.Meta.Cluster] = revision
	}
}

// switchOn starts machines in any order, and switchOff keeps them down after a crash or a power loss.
func (w *world) switchOn(machines ...*member) {
	for _, i := range w.random.Perm(len(machines)) {
		machines[i].retired = false
		w.start(machines[i])
		w.sleep(w.upTo(w.upTo(w.cfg.Election)))
	}
}

func (w *world) switchOff(machines ...*member) {
	for _, m := range machines {
		if m.retired = true; m.process != nil {
			m.process.exit(w.oneIn(2), 0)
		}
	}
	w.sleep(w.upTo(w.cfg.Heartbeat))
}

// shutDown stops a machine in order, so that its database has all that it has applied.
func (w *world) shutDown(m *member) {
	w.awaitServing(liveness, m)
	p := m.process
	m.retired = true
	w.spawn(p, p.stop)
	w.require(m.Name+" stops", func() bool { return p.dead })
}

func (w *world) awaitServing(broken invariant, machines ...*member) {
	waits := func(m *member) bool { return !m.process.serving }
	if !w.eventually(time.Minute, func() bool { return !slices.ContainsFunc(machines, waits) }) {
		w.fail(broken, "not all serve after a minute%s", w.describe())
		w.suspend()
	}
}

// amongFaults runs what an operator may do at any time, while machines crash, pause and are cut off.
func (w *world) amongFaults(act func()) {
	w.faulty = true
	acting := true
	w.spawn(nil, func() {
		for i := 0; i < 4 && acting; i++ {
			if w.sleep(w.upTo(2 * w.cfg.Election)); acting && len(w.processes()) > 0 {
				w.trouble(w.anyProcess())
			}
		}
	})
	act()
	acting = false
	w.heal()
	for _, m := range w.members {
		if m.process != nil {
			m.process.crashIn = 0
		}
	}
}

func (w *world) trouble(p *process) {
	switch duration := w.upTo(3 * w.cfg.Election); w.random.IntN(4) {
	case 0:
		p.exit(w.oneIn(2), duration)
	case 1:
		p.crashIn = 1 + w.random.IntN(20)
	case 2:
		w.note("pause", p.member)
		p.paused = true
		w.clock.AfterFunc(duration, p.resume)
	case 3:
		w.note("partition", p.member)
		w.partition([]*member{p.member}, duration)
	}
}

// forbid starts machines that have slipped, crashes them now and then, and switches them off again. Their peers stay
// undisturbed, because a peer that does not answer keeps no member down.
func (w *world) forbid(operatorError string, machines ...*member) {
	for _, m := range machines {
		h := w.flagsOf(m)
		h.operatorError = operatorError
		h.held = 0
	}
	w.switchOn(machines...)
	for range 3 {
		w.sleep(w.upTo(8 * w.cfg.Election))
		if m := machines[w.random.IntN(len(machines))]; w.oneIn(2) {
			m.process.exit(w.oneIn(2), w.upTo(time.Second))
		}
	}
	w.sleep(8 * w.cfg.Election)
	w.switchOff(machines...)
	for _, m := range machines {
		if w.flagsOf(m).operatorError = ""; w.flagsOf(m).held > 0 {
			w.note("held back: "+operatorError, m)
		}
	}
}
