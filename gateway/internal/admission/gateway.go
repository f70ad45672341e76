package admission

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"troupe/actors"
	"troupe/gateway/internal/fair"
)

var (
	// ErrTooManyCalls is the error for a call that is rejected because no memory or no file descriptor is free.
	ErrTooManyCalls = errors.New("gateway: too many calls in flight")
	// ErrTooManyAnswers is the error for a read that has waited too long for memory for its response.
	ErrTooManyAnswers = errors.New("gateway: too many large answers in flight")
	// ErrExceedsMemory is the error for a request or a response that would not fit even if no other client held any
	// memory.
	ErrExceedsMemory = errors.New("gateway: the message is larger than the memory for clients")
)

// mailbox limits both the actor's mailbox and the batch of messages that it handles at once. Senders block while the
// mailbox is full.
var mailbox = actors.Bound{Messages: 16 << 10, Bytes: 1 << 20}

// Config configures a Gateway.
type Config struct {
	// System runs the actor. If System is nil, or already has an actor named gateway, Start creates a private system.
	System *actors.System
	// Memory provides the pool's capacity. If Memory is nil, the capacity is fixed at Bytes.
	Memory Memory
	Bytes  int64
	// Descriptors is the process's limit of open files, or 0 if that is not known.
	Descriptors int64
	Gates       fair.Config
	Registry    prometheus.Registerer
	Log         zerolog.Logger
}

// Gateway is the handle of the gateway actor. Any goroutine may use it, except the goroutine of an actor, because its
// methods may block.
type Gateway struct {
	// Limits may be changed before the first client connects.
	Limits Limits
	// Work counts the running calls that Drain waits for. Pages counts the running HTTP handlers.
	Work, Pages Activity
	// DownloadsWaiting counts the calls of Download that have not returned.
	DownloadsWaiting atomic.Int64
	// Gates are the fair queues in which clients take turns while the member is busy.
	Gates *fair.Gates

	pool        pool
	uploads     uploads
	connections atomic.Int64
	local       *Session
	ref         actors.Ref[message]
	clock       actors.Clock
	stopped     chan struct{}

	log                   zerolog.Logger
	logRate               zerolog.BurstSampler
	rejected              *prometheus.CounterVec
	evicted, debugEvicted prometheus.Counter
	refused               atomic.Int64
}

// Start spawns the actor and registers its metrics.
func Start(cfg Config) (*Gateway, error) {
	g := newGateway(cfg)
	if cfg.System != nil {
		if err := g.spawnAll(cfg.System, cfg.Gates); !errors.Is(err, actors.ErrNameTaken) {
			return g, err
		}
	}
	return g, g.spawnAll(actors.NewSystem(actors.Config{Name: "gateway", Log: cfg.Log}), cfg.Gates)
}

func (g *Gateway) spawnAll(system *actors.System, gates fair.Config) (err error) {
	if err = g.spawn(system); err == nil {
		g.Gates, err = fair.Start(system, gates)
	}
	return err
}

func newGateway(cfg Config) *Gateway {
	g := &Gateway{log: cfg.Log, stopped: make(chan struct{})}
	g.logRate.Burst, g.logRate.Period = 1, time.Second
	g.uploads.epoch = time.Now()
	g.uploads.open = make(map[*Upload]struct{})
	g.pool.init(cmp.Or(cfg.Memory, Memory(fixedMemory(cfg.Bytes))))
	g.pool.wake = func() { g.ref.Tick() }
	g.Work.pool, g.Pages.pool = &g.pool, &g.pool
	g.local = g.newSession(nil)
	g.setLimits(cfg.Descriptors)
	g.registerMetrics(cfg)
	return g
}

func (g *Gateway) spawn(system *actors.System) (err error) {
	g.clock = system.Clock()
	g.ref, err = system.Spawn(actors.Spec[message]{
		Name:     "gateway",
		Policy:   actors.Batch[message](mailbox, mailbox),
		Behavior: func() actors.Behavior[message] { return actor{g, newCore(&g.pool, &g.Limits)} },
		Tick:     func(int) message { return released{} },
	})
	return err
}

// send delivers a message that must not be lost, and blocks while the mailbox is full. It ignores the error after Stop,
// because the actor then has no state that the message could change.
func (g *Gateway) send(m message) { _ = g.ref.Offer(context.Background(), actors.Normal, m) }

// ask sends m to the actor and waits for the response. If ctx ends first, ask sends cancel and keeps waiting, because
// the actor may already have granted m.
func (g *Gateway) ask(ctx context.Context, m message, response reply, cancel message) error {
	g.send(m)
	for done := ctx.Done(); ; done = nil {
		select {
		case err := <-response:
			if err != nil {
				return cmp.Or(context.Cause(ctx), err)
			}
			return nil
		case <-g.stopped:
			return actors.ErrStopped
		case <-done:
			g.send(cancel)
		}
	}
}

// findSpace reports whether fits returns true. If the first attempt fails, it ends the stalled uploads, measures the
// memory again, and calls fits a second time.
func (g *Gateway) findSpace(fits func() bool) bool {
	if fits() {
		return true
	}
	g.endStalledUploads()
	g.remeasure()
	return fits()
}

func (g *Gateway) remeasure() {
	g.pool.memory.Remeasure()
	g.pool.sampleCapacity()
}

// AwaitCollection must be called before memory is allocated for a client. It waits for a garbage collection if
// uncollected garbage could make the process exceed its memory limit.
func (g *Gateway) AwaitCollection() { g.pool.memory.AwaitCollection() }

// Short reports whether any response is waiting for memory.
func (g *Gateway) Short() bool { return g.pool.queued.Load() > 0 }

// Drain waits until all running calls that Gateway.Work counts have ended and their responses have been written. It
// does not wait for watch events. If ctx ends first, it returns the context's cause. The caller must already be
// rejecting new calls.
func (g *Gateway) Drain(ctx context.Context) error {
	return cmp.Or(g.awaitZero(ctx, &g.Work.count), g.awaitZero(ctx, &g.pool.byKind[Response]))
}

// Stop waits for the running HTTP handlers, and then stops the gates and the actor. The caller must have closed all
// connections.
func (g *Gateway) Stop() {
	_ = g.awaitZero(context.Background(), &g.Pages.count) // these three calls fail only if their context ends
	_ = g.Gates.Stop(context.Background())
	_ = g.ref.Stop(context.Background())
}

func (g *Gateway) awaitZero(ctx context.Context, count *atomic.Int64) error {
	m := drain{make(reply, 1), count}
	g.send(m)
	select {
	case <-m.reply: //nolint:errcheck // a drain is never refused
	case <-g.stopped:
	case <-ctx.Done():
		if count.Load() > 0 {
			return context.Cause(ctx)
		}
	}
	return nil
}

// Activity counts running handlers. A handler must call Enter before it checks whether the server is stopping. Then no
// handler can begin its work after a drain has seen a count of zero.
type Activity struct {
	pool  *pool
	count atomic.Int64
}

// Enter counts a handler.
func (a *Activity) Enter() { a.count.Add(1) }

// Leave undoes Enter.
func (a *Activity) Leave() {
	if a.count.Add(-1) == 0 && a.pool.draining.Load() {
		a.pool.wake()
	}
}

// Count returns the number of running handlers.
func (a *Activity) Count() int64 { return a.count.Load() }
