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
	// pauseTimer holds back the next entry while it is armed.
	pauseTimer = "pause"
	// entryPause follows each entry, so that a long list does not delay the clients' writes.
	entryPause = 20 * time.Millisecond
	// retryPause follows a failed proposal.
	retryPause = time.Second
	// warnAtFailure is the number of consecutive failures that is logged. A change of leader may cause one or two.
	warnAtFailure = 5
)

// Config configures the actor. Only Publish may wait.
type Config struct {
	Own        Own
	Membership func() *proto.Membership
	// Ready reports whether the member has caught up with its cluster since its start.
	Ready func() bool
	// Publish proposes an entry, and waits until this member has applied it.
	Publish func(context.Context, *proto.Publication) error
	// Retention returns the backup's retention that is in force. It is called only if Own.Backup is set.
	Retention func() time.Duration
	Lists     Lists
	Decoder   *revocations.Decoder

	Log     zerolog.Logger
	Metrics prometheus.Registerer
}

// Lists is the member's --client-crl-file. certs.Set implements it.
type Lists interface {
	OwnLists() *certs.OwnLists
	NotInOwnFile(records []*revocations.Record) (count int, examples []string)
}

// message is changed or published.
type message interface{ message() }

type (
	// changed is Client.Changed, and the end of a pause. Signals that wait are merged.
	changed struct{}
	// published is the end of the job that proposes an entry.
	published struct{ err error }
)

func (changed) message()   {}
func (published) message() {}

// Client is the address of the actor.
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
		Name:     "protections",
		Policy:   actors.Reject[message](actors.Bound{Messages: 4, Bytes: 4 << 10}), // only the job and the timer send
		Behavior: func() actors.Behavior[message] { return a },
		Tick:     func(int) message { return changed{} },
		OnPanic:  actors.FailStop,
	})
	if err != nil {
		return nil, err
	}
	return c, nil
}

// Changed says that the membership, the readiness, the retention or a TLS file may have changed. It never waits.
func (c *Client) Changed() { c.ref.Tick() }

// Stop ends the actor. An entry that it has proposed may still be applied.
func (c *Client) Stop(ctx context.Context) error { return c.ref.Stop(ctx) }

type actor struct {
	cfg     Config
	planner planner
	report  *atomic.Pointer[report]
	// publishing is set while the job runs.
	publishing bool
	// failures counts the proposals that have failed since the last success.
	failures int
	// reported is what the report was made from.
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
	if m.Member(a.cfg.Own.ID) == nil { // the entries of a removed member are ignored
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
