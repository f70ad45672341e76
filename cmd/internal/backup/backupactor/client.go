package backupactor

import (
	"cmp"
	"context"
	"strings"
	"sync/atomic"
	"time"

	"troupe/actors"
	"troupe/cmd/internal/backup/continuous"
	"troupe/proto"
	"troupe/proto/backuphealth"
)

// status is what a member knows of the archive.
type status struct {
	// Client.Report fills in Age and CheckAge.
	backuphealth.Report
	// asOf is the monotonic time of Revision, and checked the one from which CheckAge counts.
	asOf, checked time.Time
	otherChains   string // see otherChains.chains
	retention     time.Duration
}

// Client is the address of the archive actor.
type Client struct {
	ref     actors.Ref[message]
	clock   clock
	status  atomic.Pointer[status]
	metrics *metrics
	ownKeys string
}

var inbox = actors.Bound{Messages: inboxMessages, Bytes: inboxMessages * messageBytes}

// Spawn starts the actor. It does no I/O.
func Spawn(sys *actors.System, cfg Config) (*Client, error) {
	cfg.Log = cfg.Log.With().Stringer("backup-url", cfg.Store).Logger()
	c := &Client{clock: clock{read: sys.Clock().Now, start: sys.Clock().Now(), wall: cfg.WallClock}}
	own := newKeyring(cfg.Recipients)
	c.ownKeys = strings.Join(own.ids, " ")
	c.status.Store(&status{FlushInterval: cfg.FlushInterval, retention: cfg.Retention})
	var err error
	if c.metrics, err = newMetrics(cfg.Metrics, c); err != nil {
		return nil, err
	}
	a := &actor{cfg: &cfg, client: c, core: newCore(cfg.Settings), worker: newWorker(&cfg, c.clock),
		keys: keyChooser{own: own}}
	c.ref, err = sys.Spawn(actors.Spec[message]{
		Name:     "archive",
		Policy:   actors.Batch[message](inbox, inbox),
		Behavior: func() actors.Behavior[message] { return a },
		OnPanic:  actors.FailStop,
	})
	if err != nil {
		return nil, err
	}
	cfg.Source.Retain(0) // until the end of the chain is known
	return c, nil
}

// Flush archives what has been applied without waiting for the next interval. It never waits.
func (c *Client) Flush() { _ = c.ref.Tell(actors.Normal, flush{}) } // the next interval makes up for a refusal

// Applied notes the time of a state that the store has published. It never waits, and does not wake the actor.
func (c *Client) Applied(index proto.Index, revision proto.Revision) {
	_ = c.ref.Whisper(actors.Normal, applied{Index: index, Revision: revision, Time: c.clock.now()})
}

// Report returns what the member knows of the archive. It does not wait.
func (c *Client) Report() backuphealth.Report {
	s := *c.status.Load()
	s.Keys = c.ownKeys
	s.Age = max(0, c.clock.now().Sub(cmp.Or(s.asOf, c.clock.start.Round(0))))
	if s.Restorable {
		s.CheckAge = max(1, c.clock.now().Sub(s.checked))
	}
	return s.Report
}

// Retention returns the retention that was in force in the last round; 0 keeps all. It does not wait.
func (c *Client) Retention() time.Duration { return c.status.Load().retention }

// TakeBase takes a base that begins after the call, and returns once it has been found complete in the store.
func (c *Client) TakeBase(ctx context.Context) (backuphealth.Base, error) {
	reply := actors.NewReply[*continuous.Header]()
	if err := c.ref.Tell(actors.Normal, takeBase{reply}); err != nil {
		return backuphealth.Base{}, err
	}
	h, err := c.ref.Await(ctx, reply)
	if err != nil {
		return backuphealth.Base{}, err
	}
	at := h.Base.At
	return backuphealth.Base{Chain: h.Chain(), Index: uint64(at.Index), Revision: int64(at.Revision), Time: at.Time,
		Bytes: h.Base.Bytes}, nil
}

// Stop archives what is left if the store takes it within stopTimeout, and ends the actor. The WAL must still be open.
func (c *Client) Stop(ctx context.Context) error {
	if reply := actors.NewReply[struct{}](); c.ref.Tell(actors.Normal, finish{reply}) == nil {
		_, _ = c.ref.Await(ctx, reply) // otherwise another member or the next start archives it
	}
	return c.ref.Stop(ctx)
}
