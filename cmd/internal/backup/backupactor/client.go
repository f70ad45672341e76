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

// status is the state of the continuous backup as this member sees it. The core publishes it for the Client.
type status struct {
	// The Age and CheckAge of this report are not set here. Client.Report computes them from asOf and checked.
	backuphealth.Report
	// asOf is the time of the newest restore point, whose revision is Report.Revision. checked is when the listing
	// began that last checked the chain. Both times are monotonic.
	asOf, checked time.Time
	otherChains   string // see otherChains.chains
	retention     time.Duration
}

// Client is the handle through which the rest of the member uses the continuous backup actor.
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
	cfg.Source.Retain(0) // keep the whole WAL until the actor has found the end of its chain
	return c, nil
}

// Flush asks the actor to back up the applied entries now, instead of at the next flush interval. It never blocks.
func (c *Client) Flush() { _ = c.ref.Tell(actors.Normal, flush{}) } // a dropped flush only waits for the timer

// Applied records the current time as the time at which the MVCC store reached this index and revision. It never
// blocks, and does not wake the actor.
func (c *Client) Applied(index proto.Index, revision proto.Revision) {
	_ = c.ref.Whisper(actors.Normal, applied{Index: index, Revision: revision, Time: c.clock.now()})
}

// Report returns the state of the continuous backup as this member sees it. It does not block.
func (c *Client) Report() backuphealth.Report {
	s := *c.status.Load()
	s.Keys = c.ownKeys
	s.Age = max(0, c.clock.now().Sub(cmp.Or(s.asOf, c.clock.start.Round(0))))
	if s.Restorable {
		s.CheckAge = max(1, c.clock.now().Sub(s.checked))
	}
	return s.Report
}

// Retention returns the retention that was in force in the actor's last round. 0 means that restore points are kept
// forever. It does not block.
func (c *Client) Retention() time.Duration { return c.status.Load().retention }

// TakeBase takes a new base backup, which begins after the call. It returns once a listing of the object store has
// shown that the base backup is complete.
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

// Stop uploads the remaining applied entries, waiting at most stopTimeout for the object store, and then ends the
// actor. The WAL must still be open.
func (c *Client) Stop(ctx context.Context) error {
	if reply := actors.NewReply[struct{}](); c.ref.Tell(actors.Normal, finish{reply}) == nil {
		_, _ = c.ref.Await(ctx, reply) // after a failure, another member or the next start uploads the entries
	}
	return c.ref.Stop(ctx)
}
