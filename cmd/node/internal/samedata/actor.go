package samedata

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"troupe/actors"
)

// digestTimePerKey is the time per key that is added to the timeout of a comparison, because a digest reads all keys. A
// digest takes a tenth of this time on an idle member, and a quarter on a member that serves requests.
const digestTimePerKey = time.Microsecond

// advice is appended to the messages that report a difference between the data of members.
const advice = "That follows when members are restored from different backups, or some have lost their volumes and " +
	"founded the cluster again. Either side may hold writes that the other lacks, so keep every data directory, and " +
	`see "Members that differ" in docs/split.md`

// ErrOldMembers is the error with which a restored member stops if its data differs from that of a majority of the
// voters, and at least one of those still runs on the data from before the restore. It does not mean that the member's
// own files are faulty.
var ErrOldMembers = errors.New("it was restored from a backup, but they still run on their old data. To keep their " +
	`data, see "Replace a member" in docs/members.md. To go back to the backup, stop them and restore them too`)

// actor passes each message to core, which makes all decisions, and executes the effects that core returns.
type actor struct {
	client        *Client
	cfg           *Config
	core          *core
	self          actors.Self[message]
	waiting       actors.Reply[struct{}]
	otherClusters *prometheus.GaugeVec
}

// Start implements actors.Behavior.
func (a *actor) Start(self actors.Self[message]) error {
	a.self = self
	for _, p := range a.core.sortedPeers() {
		self.After(0, due{timer{retryTimer, p.ID}})
	}
	return nil
}

// Handle implements actors.Behavior.
func (a *actor) Handle(_ actors.Self[message], batch []message) {
	state := a.cfg.Data.State()
	a.step(observed{members: state.Membership, applied: state.Applied, replaying: state.Applied < a.cfg.CommitAtStart,
		responseTimeout: a.cfg.Election + time.Duration(state.Keys)*digestTimePerKey})
	for _, m := range batch {
		if m, is := m.(awaited); is {
			a.waiting = m.reply
		}
		a.step(m)
	}
}

// Stop implements actors.Behavior.
func (a *actor) Stop() { a.waiting.Fail(actors.ErrStopped) }

func (a *actor) step(m message) {
	examiner := a.client.examiner
	for _, e := range a.core.handle(m) {
		switch e := e.(type) {
		case ask:
			limit := a.cfg.RequestTimeout + a.core.facts.responseTimeout
			a.self.Go(actors.Job[message]{Name: "compare data", Timeout: limit, StuckAfter: 4 * limit,
				Run: func(ctx context.Context) message { return examiner.compare(ctx, e) }})
		case askCaller:
			a.self.Go(actors.Job[message]{Name: "ask a caller", Timeout: a.cfg.Election, StuckAfter: 4 * a.cfg.Election,
				Run: func(ctx context.Context) message { return examiner.askCaller(ctx, e) }})
		case arm:
			a.self.Arm(fmt.Sprint(e.timer), e.after, due{e.timer})
		case publish:
			a.client.results.Store(&e.peers)
		case noteDifference:
			a.cfg.Log.Error().Str("remote-peer-name", e.name).Str("proof", e.proof).Str("hint", advice).
				Msg("a peer holds other data than this member, so they exchange no entries")
		case noteOtherCluster:
			a.report(e.otherCluster)
		case release:
			a.waiting.Send(struct{}{})
			a.waiting = actors.Reply[struct{}]{}
		case stop:
			a.cfg.Contradicted(e.cause)
		}
	}
}

func (a *actor) report(r otherCluster) {
	a.otherClusters.Reset()
	if r.cluster == 0 {
		a.cfg.Log.Info().Msg("the other cluster that listed this member no longer serves")
		return
	}
	a.otherClusters.WithLabelValues(r.cluster.String()).Set(1)
	a.cfg.Log.Error().Stringer("remote-cluster-id", r.cluster).Str("remote-peer-url", r.url).
		Str("hint", `clients get other data there. Stop one of the two, as in "Two clusters" in docs/split.md`).
		Msg("another cluster serves, and lists this member")
}

func outvoted(voters []*peer) error {
	names := make([]string, len(voters))
	for i, p := range voters {
		names[i] = p.result().name
	}
	problem := fmt.Sprintf("this member's data differs from that of a majority of the voters (%s)",
		strings.Join(names, ", "))
	if slices.ContainsFunc(voters, func(p *peer) bool { return p.state == predecessor }) {
		return fmt.Errorf("%s: %w", problem, ErrOldMembers)
	}
	return fmt.Errorf("%s. %s", problem, advice)
}

func lostVolume(peer string) error {
	return fmt.Errorf("this member has already been bootstrapped, as %s knows, but has started without its data. Mount "+
		`its volume. If that is lost, move the new directory aside, and see "Replace a member" in docs/members.md`, peer)
}
