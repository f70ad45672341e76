package member

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"troupe/actors"
	"troupe/cmd/node/autobootstrap"
	"troupe/gateway/serving"
	"troupe/proto"
)

// mailbox is the bound of each lane of the actor's mailbox. The Control lane needs room for one message for each task
// and each timer.
var mailbox = actors.Bound{Messages: 64, Bytes: 64 << 10}

// Config configures the actor. Serving, Observe, Confirm and the timeouts are required.
type Config struct {
	// Serving is where readiness is published.
	Serving *serving.State
	// Observe returns the current facts. It must not wait.
	Observe func() Facts
	// Confirm runs a ReadIndex round, and returns the index that a quorum has confirmed. It returns 0 if it can tell that
	// there is a quorum, but has no index.
	Confirm func(context.Context) (proto.Index, error)
	// PeerApplied reports whether another voter that serves its clients has applied an index. If PeerApplied is nil, the
	// actor assumes that one has.
	PeerApplied func(context.Context, proto.Index) bool
	// Tasks has the function of each exported Task. A task without a function succeeds at once.
	Tasks        map[Task]func(context.Context) error
	PeriodicJobs []PeriodicJob
	// AutoBootstrap is nil without --initial-cluster-state=auto.
	AutoBootstrap *AutoBootstrap
	// Opener, unless nil, makes the actor open the data directory before Begin.
	Opener Opener
	// Count is called with each reported finding, in the actor's turn. Keep is then called in a job, to store the finding
	// durably. Both may be nil.
	Count func(proto.Finding)
	Keep  func(proto.Finding) error
	// Entered is called with each new state, in the actor's turn. It may be nil.
	Entered func(State)
	// Waiting, if set, is called whenever the actor logs why the member does not serve yet. It must not block.
	Waiting func(reason string)

	Heartbeat, Election, RequestTimeout time.Duration
	// HideLearner makes the member report itself as unhealthy while it is a learner.
	HideLearner bool
	// Version is the etcd version that this member implements. If it is empty, PollVersions never runs.
	Version string

	// ExplainNoLeader, DataDir and WALDir are for log lines.
	ExplainNoLeader func() string
	DataDir, WALDir string
	Log             zerolog.Logger
	// Metrics may be nil.
	Metrics prometheus.Registerer
}

// Clients are the member's client connections. *gateway.Server implements it.
type Clients interface {
	// GoAway moves clients to other members, and serves them until they have left or ctx ends.
	GoAway(ctx context.Context)
	// LongestRoundTrip returns the round-trip time of the most distant client.
	LongestRoundTrip() time.Duration
	// Stop rejects new requests and waits for the running ones. If ctx ends first, Stop aborts them and returns an error.
	Stop(ctx context.Context) error
}

// Outcome describes how a member has stopped.
type Outcome struct {
	// Failure is nil after a signal or a removal from the cluster.
	Failure error
	// StopBegan is when the member turned unready.
	StopBegan time.Time
}

// Client sends messages to the member actor. It is safe for concurrent use. Only the methods that take a context block.
type Client struct {
	ref     actors.Ref[message]
	serving actors.Reply[bool]
	stopped actors.Reply[Outcome]
	state   atomic.Uint32
	// awaited is the confirmed index that the actor waits for the store to apply, or 0.
	awaited atomic.Uint64

	// cfg is the configuration that Begin sends to the actor.
	cfg        *Config
	plan       actors.Reply[autobootstrap.Plan]
	delayed    actors.Reply[bool]
	waiting    atomic.Pointer[string]
	questions  atomic.Int32
	admissions *prometheus.CounterVec
	// backupResponded is set by the task askBackup whenever the object store responds. The actor's next turn clears it.
	backupResponded atomic.Bool
}

// Spawn starts the actor. The actor does not go beyond Starting until Begin is called.
//
// If config has an Opener, the actor first opens the data directory. For that, config needs only Count, Keep, Election,
// RequestTimeout, Log, Metrics and Waiting. Call Configure with the complete configuration before Begin.
func Spawn(sys *actors.System, config Config) (c *Client, err error) {
	cfg := &config
	c = &Client{serving: actors.NewReply[bool](), stopped: actors.NewReply[Outcome](), cfg: cfg,
		plan: actors.NewReply[autobootstrap.Plan](), delayed: actors.NewReply[bool]()}
	c.state.Store(uint32(Starting))
	if err := c.registerMetrics(cfg.Metrics); err != nil {
		return nil, err
	}
	var start func() error // the actor starts only once c.ref is set, because its first jobs use c.ref
	c.ref, start, err = sys.Reserve(actors.Spec[message]{
		Name:     "member",
		Policy:   actors.Lanes(actors.Batch[message](mailbox, mailbox), actors.Drop[message](mailbox)),
		Behavior: func() actors.Behavior[message] { return newActor(cfg, c, Starting) },
		Tick:     func(int) message { return observed{} },
	})
	if err == nil {
		err = start()
	}
	if err != nil {
		return nil, err
	}
	return c, nil
}

func (c *Client) registerMetrics(r prometheus.Registerer) error {
	c.admissions = prometheus.NewCounterVec(prometheus.CounterOpts{Name: "troupe_member_admissions_total",
		Help: "Changes that this member made as leader for members that ask to join, and the refusals that it logged."},
		[]string{"action"})
	if r == nil {
		return nil
	}
	for _, action := range []string{actionRemoved, actionAdded, actionAddedVoter, actionRefused} {
		c.admissions.WithLabelValues(action)
	}
	for s := range State(len(stateNames)) {
		if err := r.Register(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "troupe_member_state", Help: "1 for the state that the member is in.",
			ConstLabels: prometheus.Labels{"state": s.String()},
		}, func() float64 {
			if c.State() == s {
				return 1
			}
			return 0
		})); err != nil {
			return err
		}
	}
	return r.Register(c.admissions)
}

// Begin lets the member check its data and join its cluster. Call it once, when the member's ports are served. clients
// may be nil.
func (c *Client) Begin(clients Clients) { _ = c.ref.Tell(actors.Control, begin{clients, c.cfg}) }

// Shutdown stops the member cleanly. signal is the reason for the log, and must not be nil.
func (c *Client) Shutdown(signal error) { _ = c.ref.Tell(actors.Normal, leave{signal: signal}) }

// Fail stops the member because of err. If the member is told to stop several times, only the first reason counts.
func (c *Client) Fail(err error) { _ = c.ref.Tell(actors.Normal, leave{cause: err}) }

// FailAtOnce is like Fail, but for a member whose data cannot be trusted. The member sends its clients elsewhere
// immediately, before it transfers leadership.
func (c *Client) FailAtOnce(err error) {
	_ = c.ref.Tell(actors.Normal, leave{cause: err, atOnce: true})
}

// Report tells the actor of a fault in the member's files. The actor stores f, the record of that fault, on disk, and
// stops serving if f.Kind requires that. cause is the error with which the member would stop; nil stands for f.Reason.
func (c *Client) Report(f proto.Finding, cause error) {
	_ = c.ref.Tell(actors.Control, reported{f, cause})
}

// Detach tells the actor that the member's files are no longer at their path. Call it only after Begin.
func (c *Client) Detach(err error) { _ = c.ref.Tell(actors.Normal, detach{err}) }

// Changed wakes the actor after leadership or the membership has changed.
func (c *Client) Changed() { c.ref.Tick() }

// Applied is called when the store has published index. It wakes the actor only if the index that the actor waits for
// has been reached.
func (c *Client) Applied(index proto.Index) {
	if awaited := c.awaited.Load(); awaited != 0 && uint64(index) >= awaited && c.awaited.CompareAndSwap(awaited, 0) {
		c.ref.Tick()
	}
}

// State returns the current state.
func (c *Client) State() State { return State(c.state.Load()) }

// AwaitServing waits until clients are served. It returns false if the stop begins or ctx ends first.
func (c *Client) AwaitServing(ctx context.Context) bool {
	served, _ := c.ref.Await(ctx, c.serving)
	return served
}

// AwaitStopped waits until the member has reached the state Stopped. If ctx ends or the actor stops first, the
// Outcome's Failure is that error.
func (c *Client) AwaitStopped(ctx context.Context) Outcome {
	outcome, err := c.ref.Await(ctx, c.stopped)
	if err != nil {
		outcome.Failure = err
	}
	return outcome
}

// Stop ends the actor in whatever state, and cancels its tasks.
func (c *Client) Stop(ctx context.Context) error { return c.ref.Stop(ctx) }
