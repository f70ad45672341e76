package clustersim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"troupe/cmd/node"
	"troupe/cmd/node/autobootstrap"
	lifecycle "troupe/cmd/node/member"
	"troupe/proto"
	"troupe/storeactor"
)

const (
	restoreCommand      = "troupectl restore the archive"
	initialMemberIDPath = dataDir + "/member/founder-id"
)

var errNoResponse = errors.New("no answer")

// mainWithAuto is main for a member with --initial-cluster-state=auto.
func (p *process) mainWithAuto() {
	w, cfg := p.w, p.w.cfg
	var listed []string
	for _, m := range w.members[:w.forming.listed[w.members[p.ID-1]]] {
		listed = append(listed, m.Name+"="+m.PeerURLs[0])
	}
	cfg.Name, cfg.InitialCluster, cfg.InitialClusterState = p.Name, strings.Join(listed, ","), "auto"
	cfg.AdvertisePeerURLs, _ = node.ParseURLs(p.PeerURLs[0]) // a constant
	if _, err := p.disk.ReadFile(initialMemberIDPath); err == nil {
		w.note("founder resumes with its ID", p.member)
	}
	troupe, err := node.Assemble(cfg, node.Seams{
		Log: w.logger(p.Name), Clock: p, Dispatcher: p, Disk: slowDisk{p.disk, p}, OpenFile: p.reopenDatabase,
		Random: w.random.Float64, Fatal: func(_ string, reason any, stack []byte) { w.panicked(reason, stack) },
		Machine: p.observeApplies,
		Simulation: &node.Simulation{
			Transport: p, AskLearner: p.askLearner, InspectSnapshot: p.inspectSnapshot, ReadIndex: w.wrapLeaseRound,
			Notify:        func(n storeactor.Notify) storeactor.Notify { return n },
			FailStop:      func(err error) { w.fail(livingStays, "%s was expelled: %v", p.Name, err) },
			AutoBootstrap: p.wireAutoBootstrap, Compare: p.compareData,
			Searching: func(c *lifecycle.Client) {
				p.searching = c
				w.spawn(p, func() { p.awaitAmbush(c) })
			},
		},
	})
	switch {
	case p.isImpostor() && err != nil && strings.Contains(err.Error(), "is running at"):
		w.note("impostor refused", p.member)
		return
	case p.isImpostor():
		w.fail(livingStays, "a second process has started as %s: %v", p.Name, err)
		return
	case err != nil:
		w.fail(noFailStop, "%s does not start: %v", p.Name, err)
		return
	}
	p.troupe = troupe
	p.opened()
	if troupe.Member.Begin(p); !troupe.Member.AwaitServing(context.Background()) {
		w.fail(noFailStop, "%s stops: %v", p.Name, troupe.Member.AwaitStopped(context.Background()).Failure)
	} else if troupe.Raft.Status().Learner {
		w.fail(onlyVotersServe, "%s serves", p.Name)
	}
	p.serving = true
}

// reopenDatabase is openDatabase for a start that may look at its files several times, and closes them in between.
func (p *process) reopenDatabase(path string) (storeactor.File, error) {
	p.database = p.database.Kill()
	return p.openDatabase(path)
}

// awaitAmbush lets a planned fault strike soon after the member has entered its state.
func (p *process) awaitAmbush(c *lifecycle.Client) {
	w, r := p.w, p.w.forming
	p.await(func() bool { return r.ambush != nil && c.State() == r.ambushAt })
	strike := r.ambush
	r.ambush = nil
	w.clock.AfterFunc(w.upTo(w.upTo(w.upTo(2*time.Second))), func() {
		if w.faulty && !p.isImpostor() {
			strike(p.member)
		}
	})
}

// startImpostor starts a second process with a member's flags on another machine, which the URL does not lead to.
func (w *world) startImpostor(of *member) {
	if of.ID == 1 { // it would found a cluster that nobody can join, if the real one is silent at the start
		return
	}
	m := &member{Member: of.Member}
	w.newDisk(m)
	w.start(m)
}

func (p *process) isImpostor() bool { return p.w.members[p.ID-1] != p.member }

func (p *process) wireAutoBootstrap(f *lifecycle.AutoBootstrap) {
	w, r := p.w, p.w.forming
	f.AskAll, f.Caller = p.askAll, p.caller
	f.FindBackup = func(context.Context) lifecycle.BackupSearchResult {
		switch w.sleep(w.upTo(200 * time.Millisecond)); {
		case r.backedUp && w.faulty && w.oneIn(20):
			return lifecycle.BackupSearchResult{Failure: "the store is away"}
		case r.inBackup && w.bug != backupIgnored:
			return lifecycle.BackupSearchResult{Command: restoreCommand}
		}
		return lifecycle.BackupSearchResult{}
	}
	if w.bug == listsIgnored && f.Change != nil {
		f.Self.Listed = map[string][]string{}
		for _, m := range w.members {
			f.Self.Listed[m.Name] = m.PeerURLs
		}
	}
}

// caller is a running member that has this machine among its peers, and reaches it.
func (p *process) caller() string {
	w := p.w
	for _, other := range w.processes() {
		if w.forming.heard && !p.isImpostor() && !other.dead && other.members != nil && !w.isCut(other.ID, p.ID) &&
			slices.ContainsFunc(other.members.Members, func(m proto.Member) bool { return m.PeerURLs[0] == p.PeerURLs[0] }) {
			return other.PeerURLs[0]
		}
	}
	return ""
}

// askAll is autobootstrap.AskAll on the simulated network.
func (p *process) askAll(_ context.Context, urls []string, q autobootstrap.Question,
	timeout time.Duration) []autobootstrap.Reply {
	w := p.w
	w.forming.machines[q.From.ID] = w.members[p.ID-1]
	replies, open := make([]autobootstrap.Reply, len(urls)), len(urls)
	for i, url := range urls {
		replies[i] = autobootstrap.Reply{URL: url, Err: errNoResponse}
		w.spawn(nil, func() {
			p.askOne(w.resolve(url), overTheWire(q), func(a *autobootstrap.Response) {
				if open--; a != nil {
					replies[i] = autobootstrap.Reply{URL: url, Response: a}
				}
			})
		})
	}
	w.eventually(timeout, func() bool { return open == 0 })
	return p.mutateReplies(slices.Clone(replies), q)
}

// askOne calls done with the answer, or with nil if the connection is refused, or never.
func (p *process) askOne(to *member, q autobootstrap.Question, done func(*autobootstrap.Response)) {
	w := p.w
	w.sleep(w.upTo(w.latency) + 3*w.distance())
	peer := to.process
	switch cut := w.isCut(p.ID, to.ID) || w.isCut(to.ID, p.ID); {
	case cut && !w.link(p.ID, to.ID).refuses:
		return
	case cut || peer == nil || peer.dead:
		done(nil)
		return
	}
	w.spawn(peer, func() {
		peer.await(func() bool { return peer.searching != nil || peer.troupe != nil })
		life := peer.searching
		if life == nil {
			life = peer.troupe.Member
		}
		a, err := life.Respond(context.Background(), q)
		delay := w.upTo(w.latency) + w.distance()
		switch {
		case err != nil:
		case w.faulty && w.oneIn(60):
			w.count["answer lost"]++
			return
		case w.faulty && w.oneIn(20):
			w.count["answer late"]++
			delay += w.upTo(4 * time.Second)
			fallthrough
		default:
			if a = overTheWire(a); strings.Contains(a.Blocker, "stay a majority") {
				w.count["growth held back"]++
			}
		}
		w.clock.AfterFunc(delay, func() { done(a) })
	})
}

func (w *world) machineAt(url string) *member {
	return w.members[slices.IndexFunc(w.members, func(m *member) bool { return m.PeerURLs[0] == url })]
}

func (w *world) learnAddresses(members []proto.Member) {
	for _, m := range members {
		w.forming.machines[m.ID] = w.machineAt(m.PeerURLs[0])
	}
}

func overTheWire[T any](sent T) (received T) {
	text, err := json.Marshal(sent)
	if err := errors.Join(err, json.Unmarshal(text, &received)); err != nil {
		panic(fmt.Sprint(sent, err))
	}
	return received
}
