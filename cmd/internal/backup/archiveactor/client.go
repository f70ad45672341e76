package archiveactor

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"troupe/actors"
	"troupe/cmd/internal/backup/archive"
	"troupe/proto"
	"troupe/proto/archivehealth"
)

// Status is what a member knows of the archive.
type Status struct {
	// Restorable is set if the stored chain ends in the member's head, and reaches back to a complete base, all of which
	// the member's keys open.
	Restorable bool
	// Newest is the newest moment known to be restorable, or zero.
	Newest archive.Moment
	// Age is that of Newest, or the time since the start.
	Age, FlushInterval time.Duration
	// CheckAge is that of archivehealth.Report.
	CheckAge time.Duration
	// Writer is set on the member that wrote the last segment, and Failing while the last round or upkeep has failed,
	// or the writer has other keys. Cause and Reason then say why.
	Writer, Failing bool
	Cause           archivehealth.Cause
	Reason          string

	// asOf is the monotonic time of Newest, and checked the one from which CheckAge counts.
	asOf, checked time.Time
	otherChains   string // see survey.chains
}

// Client is the address of the archive actor.
type Client struct {
	ref     actors.Ref[message]
	clock   clock
	status  atomic.Pointer[Status]
	metrics *metrics
}

var inbox = actors.Bound{Messages: inboxMessages, Bytes: inboxMessages * messageBytes}

// Spawn starts the actor. It does no I/O.
func Spawn(sys *actors.System, cfg Config) (*Client, error) {
	cfg.Log = cfg.Log.With().Stringer("backup-url", cfg.Store).Logger()
	c := &Client{clock: clock{read: sys.Clock().Now, start: sys.Clock().Now(), wall: cfg.WallClock}}
	c.status.Store(&Status{FlushInterval: cfg.FlushInterval})
	var err error
	if c.metrics, err = newMetrics(cfg.Metrics, c.Status); err != nil {
		return nil, err
	}
	a := &actor{cfg: &cfg, client: c, core: newCore(cfg.settings()), worker: newWorker(&cfg, c.clock.now)}
	c.ref, err = actors.Spawn(sys, actors.Spec[message]{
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

// Status does not wait.
func (c *Client) Status() Status {
	s := *c.status.Load()
	s.Age = max(0, c.clock.now().Sub(cmp.Or(s.asOf, c.clock.start.Round(0))))
	if s.Restorable {
		s.CheckAge = max(1, c.clock.now().Sub(s.checked))
	}
	return s
}

// Report is Status for other processes.
func (c *Client) Report() archivehealth.Report {
	s := c.Status()
	return archivehealth.Report{Restorable: s.Restorable, Revision: int64(s.Newest.Revision), Age: s.Age,
		FlushInterval: s.FlushInterval, Writer: s.Writer, Failing: s.Failing, Cause: s.Cause, Reason: s.Reason,
		CheckAge: s.CheckAge}
}

// TakeBase takes a base that begins after the call, and returns once it has been found complete in the store.
func (c *Client) TakeBase(ctx context.Context) (archivehealth.Base, error) {
	reply := actors.NewReply[*archive.Header]()
	if err := c.ref.Tell(actors.Normal, takeBase{reply}); err != nil {
		return archivehealth.Base{}, err
	}
	h, err := actors.Await(ctx, c.ref, reply)
	if err != nil {
		return archivehealth.Base{}, err
	}
	at := h.Base.At
	return archivehealth.Base{Chain: h.Chain(), Index: uint64(at.Index), Revision: int64(at.Revision), Time: at.Time,
		Bytes: h.Base.Bytes}, nil
}

// Stop archives what is left if the store takes it within stopTimeout, and ends the actor. The WAL must still be open.
func (c *Client) Stop(ctx context.Context) error {
	if reply := actors.NewReply[struct{}](); c.ref.Tell(actors.Normal, finish{reply}) == nil {
		_, _ = actors.Await(ctx, c.ref, reply) // otherwise another member or the next start archives it
	}
	return c.ref.Stop(ctx)
}
