package protections

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"troupe/actors"
	"troupe/cmd/node/internal/certs"
	"troupe/cmd/node/internal/revocations"
	"troupe/proto"
)

const (
	// pauseTimer names the timer that separates proposals. The actor proposes nothing while this timer is armed.
	pauseTimer = "pause"
	// entryPause is the pause after each successful proposal, so that publishing a long revocation list does not delay the
	// clients' writes.
	entryPause = 20 * time.Millisecond
	// retryPause is the pause after a failed proposal.
	retryPause = time.Second
	// warnAtFailure is the number of consecutive failed proposals at which the actor logs a warning. One or two failures
	// are normal during a change of leader.
	warnAtFailure = 5
)

// Config configures the actor. Of its functions, only Publish may block.
type Config struct {
	Own        Own
	Membership func() *proto.Membership
	// Ready reports whether the member has caught up with its cluster since its start.
	Ready func() bool
	// Publish proposes an entry, and waits until this member has applied it.
	Publish func(context.Context, *proto.Publication) error
	// Retention returns the retention that is in effect for the continuous backup. It is called only if Own.Backup is set.
	Retention func() time.Duration
	Lists     Lists
	Decoder   *revocations.Decoder

	Log     zerolog.Logger
	Metrics prometheus.Registerer
}

// Lists gives access to the revocation lists in the member's --client-crl-file. certs.Set implements it.
type Lists interface {
	OwnLists() *certs.OwnLists
	NotInOwnFile(records []*revocations.Record) (count int, examples []string)
}

// message is a message to the actor. Its two types are changed and published.
type message interface{ message() }

type (
	// changed makes the actor check whether it has something to publish. Client.Changed and pauseTimer send it. Signals
	// from Client.Changed that are still pending are merged into one.
	changed struct{}
	// published is the result of the job that proposes an entry.
	published struct{ err error }
)

func (changed) message()   {}
func (published) message() {}

// Client is the handle through which other components use the actor.
type Client struct {
	ref    actors.Ref[message]
	report atomic.Pointer[report]
}

// Spawn starts the actor.
func Spawn(sys *actors.System, cfg Config) (*Client, error) {
	c := &Client{}
	c.report.Store(&report{})
	err := cfg.Metrics.Register(collector(&c.report))
	if err != nil {
		return nil, err
	}
	a := &actor{cfg: cfg, report: &c.report}
	c.ref, err = sys.Spawn(actors.Spec[message]{
		Name: "protections",
		// A small mailbox is enough, because only the publishing job and pauseTimer queue messages.
		Policy:   actors.Reject[message](actors.Bound{Messages: 4, Bytes: 4 << 10}),
		Behavior: func() actors.Behavior[message] { return a },
		Tick:     func(int) message { return changed{} },
		OnPanic:  actors.FailStop,
	})
	if err != nil {
		return nil, err
	}
	return c, nil
}

// Changed notifies the actor that the membership, the member's readiness, the backup's retention or a TLS file may have
// changed. It never blocks.
func (c *Client) Changed() { c.ref.Tick() }

// Stop ends the actor. An entry that it has proposed may still be applied.
func (c *Client) Stop(ctx context.Context) error { return c.ref.Stop(ctx) }

type actor struct {
	cfg     Config
	planner planner
	report  *atomic.Pointer[report]
	// publishing is true while the job that proposes an entry runs.
	publishing bool
	// failures counts the proposals that have failed since the last success.
	failures int
	// reported holds the inputs of the current report, so that updateReport can skip the work if they are unchanged.
	reported reportInput
}

type reportInput struct {
	members   *proto.Membership
	lists     *certs.OwnLists
	retention time.Duration
}

// Start implements actors.Behavior.
func (*actor) Start(actors.Self[message]) error { return nil }

// Stop implements actors.Behavior.
func (*actor) Stop() {}

// Handle implements actors.Behavior.
func (a *actor) Handle(self actors.Self[message], batch []message) {
	for _, m := range batch {
		if m, ok := m.(published); ok {
			a.onPublished(self, m.err)
		}
	}
	if a.publishing || self.Armed(pauseTimer) || !a.cfg.Ready() {
		return
	}
	m, lists := a.cfg.Membership(), a.cfg.Lists.OwnLists()
	if m.Member(a.cfg.Own.ID) == nil { // this member was removed, and the cluster would ignore its entries
		return
	}
	change, found := a.planner.next(m, lists, a.cfg.Decoder)
	if !found && !a.cfg.Own.mustPublish(m) {
		a.updateReport(m, lists)
		return
	}
	p := a.cfg.Own.Publication(m)
	p.RevocationChange, a.publishing = change, true
	self.Go(actors.Job[message]{Name: "publish",
		Run: func(ctx context.Context) message { return published{a.cfg.Publish(ctx, p)} }})
}

func (a *actor) onPublished(self actors.Self[message], err error) {
	a.publishing = false
	if err == nil {
		a.failures = 0
		self.Arm(pauseTimer, entryPause, changed{})
		return
	}
	if a.failures++; a.failures == warnAtFailure {
		a.cfg.Log.Warn().Err(err).
			Msg("failed to share this member's revocations or backup settings with the others; it is tried again")
	}
	a.planner.discard()
	self.Arm(pauseTimer, retryPause, changed{})
}

func (a *actor) updateReport(m *proto.Membership, lists *certs.OwnLists) {
	input := reportInput{members: m, lists: lists}
	if a.cfg.Own.Backup != nil {
		input.retention = a.cfg.Retention()
	}
	if input == a.reported {
		return
	}
	a.reported = input
	r := &report{overrides: a.cfg.Own.backupOverrides(m, input.retention), unsigned: lists.Unsigned,
		tooLong: lists.TooLong}
	if count, examples := a.cfg.Lists.NotInOwnFile(a.cfg.Decoder.Decode(m.Revocations)); count > 0 {
		r.overrides = append(r.overrides,
			override{flag: listFlag, inForce: describeRevocations(count, examples), missing: count})
	}
	r.logChanges(a.report.Swap(r), &a.cfg.Log)
}
