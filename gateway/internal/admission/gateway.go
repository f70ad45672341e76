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
	// ErrTooManyCalls refuses a call for which there is no memory or no file descriptor.
	ErrTooManyCalls = errors.New("gateway: too many calls in flight")
	// ErrTooManyAnswers refuses a read that cannot wait for memory any longer.
	ErrTooManyAnswers = errors.New("gateway: too many large answers in flight")
	// ErrExceedsMemory refuses a request or a response that would not fit even if no other client held anything.
	ErrExceedsMemory = errors.New("gateway: the message is larger than the memory for clients")
)

// mailbox bounds the actor's mailbox and one turn. Senders wait when it is full.
var mailbox = actors.Bound{Messages: 16 << 10, Bytes: 1 << 20}

// Config configures a Gateway.
type Config struct {
	// System runs the actor. If it is nil or already has a gateway, a private system is used.
	System *actors.System
	// Memory gives the pool its capacity. Without it, the capacity is Bytes.
	Memory Memory
	Bytes  int64
	// Descriptors is the process's limit of open files, or 0 if that is not known.
	Descriptors int64
	Gates       fair.Config
	Registry    prometheus.Registerer
	Log         zerolog.Logger
}

// Gateway is the handle of the gateway actor. Any goroutine but an actor's may use it.
type Gateway struct {
	// Limits may be changed before the first client connects.
	Limits Limits
	// Work counts the calls that a drain lets finish, and Pages the running HTTP handlers.
	Work, Pages Activity
	// DownloadsWaiting counts the calls of Download that have not returned.
	DownloadsWaiting atomic.Int64
	// Gates make clients take turns.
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

// send delivers a message that must not be lost. After Stop there is no state left for it to change.
func (g *Gateway) send(m message) { _ = g.ref.Offer(context.Background(), actors.Normal, m) }

// ask sends m and waits for the answer. If ctx ends, it sends cancel and still waits, because m may have been granted.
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

// findSpace reports whether something fits. If not at first, it ends the stalled uploads and measures again.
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

// AwaitCollection comes before memory is allocated for a client. It waits while garbage endangers the process.
func (g *Gateway) AwaitCollection() { g.pool.memory.AwaitCollection() }

// Short reports whether responses wait for memory.
func (g *Gateway) Short() bool { return g.pool.queued.Load() > 0 }

// Drain waits until Work has ended and its responses are written, or fails with the context's cause. The caller must
// already refuse new work. Watch events are not waited for.
func (g *Gateway) Drain(ctx context.Context) error {
	return cmp.Or(g.awaitZero(ctx, &g.Work.count), g.awaitZero(ctx, &g.pool.byKind[Response]))
}

// Stop waits until Pages have ended, and stops the actor. The caller has closed all connections.
func (g *Gateway) Stop() {
	_ = g.awaitZero(context.Background(), &g.Pages.count) // all fail only when the context ends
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

// Activity counts running handlers. A handler enters before it checks whether the server is stopping, so none can
// begin its work after a drain has seen zero.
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
