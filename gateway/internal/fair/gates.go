package fair

import (
	"context"
	"errors"
	"runtime"
	"time"

	"troupe/actors"
	"troupe/gateway/internal/usage"
)

// The costs and weights below are in the unit of usage.Weight, which is about one nanosecond of CPU time.
const (
	// unknownRangeCost is the assumed cost of a connection's first range. It keeps a burst of such ranges from all passing
	// the gate as if they were cheap.
	unknownRangeCost = int64(500 * time.Microsecond)
	// longReadCost is the expected cost from which a read yields the processor before it runs (see enterToRead). For such
	// a read, the overhead of yielding is negligible.
	longReadCost = int64(200 * time.Microsecond)

	// readsCapacity is the capacity of the gate for reads, for each processor. It is enough for one chunk of a large
	// range.
	readsCapacity = int64(1200 * time.Microsecond)
	// writeWeight is the time that the store, which works sequentially, spends on one operation of a write. A write's
	// weight, its share of the capacity for writes in flight, is writeWeight for each operation, plus its bytes and the
	// keys that it may scan. It excludes the fixed cost of a call (usage.CallWeight), because the handlers do that work in
	// parallel.
	writeWeight = int64(2 * time.Microsecond)
	// writeWeightMax limits the weight of one write, which is its share of the capacity for writes in flight. A write that
	// raft has lost holds its weight until its timeout, and other writes pass only once that capacity (see window) has
	// grown beyond that weight. With this limit, that takes milliseconds.
	writeWeightMax = int64(8 * time.Millisecond)
	// passedMax limits the number of calls that are past a gate at once. It leaves a part of the raft actor's mailbox free
	// for requests that pass no gate.
	passedMax = 15 << 10
	// uploadBytesMin is the size above which a write must also pass the gate for uploads, a semaphore that limits such
	// writes in flight to about uploadsCapacity bytes. That capacity fills one batch of the raft actor. It is also small
	// enough that the uploads of all members fit into the space that the leader's WAL has preallocated.
	uploadBytesMin  = 4 << 10
	uploadsCapacity = 8 << 20
	// scansMin and scansMax bound how many long reads (see Gates.Scan) run at once, apart from Gates.reservedScan. Between
	// these bounds, that number equals the number of processors. scansMax limits how many responses are being built before
	// memory is reserved for them.
	scansMin, scansMax = 2, 4
)

// Config configures Gates.
type Config struct {
	// Applying reports whether the store has entries to work on. It may be nil.
	Applying func() bool
}

// Gates holds the gates of one member. It is safe for concurrent use.
type Gates struct {
	writes, uploads, reads, scans gate
	clients                       clients
	window                        window
	// reservedScan is one extra slot for a long read (see Gates.Scan), for a client that has no other long read. No call
	// ever waits for this slot, so it needs no actor to manage a queue.
	reservedScan gate
}

// Start spawns the actors of the gates.
func Start(system *actors.System, cfg Config) (*Gates, error) {
	g := new(Gates)
	g.writes.resize = func() {
		// This runs periodically while calls wait, even if no write ends. The limit on writes in flight (see window) grows
		// with their age. If the store is idle, these writes are waiting for their commit, and the limit should grow. If the
		// store is busy, they may be waiting for the store, and admitting more writes would only add to its backlog.
		if cfg.Applying == nil || !cfg.Applying() {
			g.resizeWindow()
		}
	}
	g.writes.name, g.uploads.name = "gateway/writes", "gateway/uploads"
	g.reads.name, g.scans.name = "gateway/reads", "gateway/scans"
	g.resizeWindow()
	g.uploads.capacity.Store(uploadsCapacity)
	g.SetProcessors(runtime.GOMAXPROCS(0))
	g.reservedScan.capacity.Store(1)
	for i, one := range g.all() {
		one.index, one.clients = i, &g.clients
		if err := one.spawn(system); err != nil {
			return nil, errors.Join(err, g.Stop(context.Background()))
		}
	}
	return g, nil
}

// SetProcessors sizes the gates for reads and scans for the given number of processors. Calls that are already waiting
// benefit from a larger capacity only when the next call leaves the gate.
func (g *Gates) SetProcessors(count int) {
	g.reads.capacity.Store(int64(count) * readsCapacity)
	g.scans.capacity.Store(min(max(int64(count), scansMin), scansMax))
}

func (g *Gates) resizeWindow() { g.writes.capacity.Store(g.window.size(now())) }

const gateCount = 4

func (g *Gates) all() [gateCount]*gate { return [...]*gate{&g.writes, &g.uploads, &g.reads, &g.scans} }

// Stop stops the gates' actors. Calls that are still waiting pass. Later calls that would have to wait fail with
// actors.ErrStopped.
func (g *Gates) Stop(ctx context.Context) (err error) {
	for _, one := range g.all() {
		if one.ref.Valid() {
			err = errors.Join(err, one.ref.Stop(ctx))
		}
	}
	return err
}

// Write waits until a write with ops operations and the given size in bytes may be proposed. ranges is true if the
// write may scan many keys.
//
// Write fails with the cause of ctx, with context.DeadlineExceeded after timeout, or with actors.ErrFull or
// actors.ErrStopped.
func (g *Gates) Write(ctx context.Context, who Caller, ops, bytes int, ranges bool, timeout time.Duration) (
	Pass, error) {
	known := usage.Weight(1, 0, int64(bytes))
	p := newPass(&g.writes, who, known, ranges)
	p.work.weight = min(p.work.cost-usage.CallWeight+int64(ops)*writeWeight, writeWeightMax)
	if bytes > uploadBytesMin {
		p.upload = claim{gate: &g.uploads, weight: min(int64(bytes), uploadsCapacity), cost: known}
		if err := p.enter(ctx, &p.upload, who, timeout); err != nil {
			return p, err
		}
	}
	err := p.enter(ctx, &p.work, who, timeout)
	if err == nil {
		p.writing, p.entered = g, now()
		g.window.enter(p.entered)
	} else if p.upload.gate != nil {
		p.upload.leave(known)
	}
	return p, err
}

// Read waits until a short read may run. That is a read of single keys or, if ranges is true, one chunk of a range.
// Read returns the same errors as Write, but has no timeout.
func (g *Gates) Read(ctx context.Context, who Caller, ranges bool) (Pass, error) {
	p := newPass(&g.reads, who, usage.CallWeight, ranges)
	err := p.enterToRead(ctx, who)
	return p, err
}

// Scan is like Read, for a read that may take long and cannot be split into chunks. Scans have their own gate, so that
// a short read never waits for a scan.
//
// A fair queue cannot interrupt a running scan. If client A fills all slots with scans of 2 s, a scan of client B would
// be next in the queue, and still wait up to 2 s. So one more slot is reserved for a client that has no other scan
// running or waiting. B takes that slot at once, unless a third client has it. A cannot take it.
func (g *Gates) Scan(ctx context.Context, who Caller) (Pass, error) {
	p := newPass(&g.scans, who, usage.CallWeight, true)
	queue, client := who.queue(&g.scans)
	p.work.weight, p.scanning = 1, client
	if client.scans.Add(1) == 1 && g.scans.full(g.scans.used.Load()) && g.reservedScan.tryPass(1) {
		p.work = claim{gate: &g.reservedScan, weight: 1, queue: queue}
		return p, nil
	}
	err := p.enterToRead(ctx, who)
	if err != nil {
		client.scans.Add(-1)
	}
	return p, err
}

// enterToRead waits until the call has passed its gate, and then yields the processor if the read is expected to be
// long.
//
// A gate can order only the calls that have reached it. If 100 long reads arrive on one processor, the first runs to
// its end before the second even starts. Each read finds the gate free, and all of them wait in Go's run queue in order
// of arrival. So a long read yields while it holds its weight. The other reads then run as far as the gate, fill it,
// and wait in its fair queue.
func (p *Pass) enterToRead(ctx context.Context, who Caller) error {
	err := p.enter(ctx, &p.work, who, 0)
	if err == nil && p.work.cost >= longReadCost {
		runtime.Gosched()
	}
	return err
}

// Pass is the capacity that a call holds after passing its gates. Unless the Pass was returned with an error, the
// caller must call Leave or Fail.
type Pass struct {
	// Waited is how long the call was queued. Gate is the name of the gate at which it spent most of that time.
	Waited time.Duration
	Gate   string

	work, upload claim
	// known is the part of the cost that is known in advance, which excludes the scanned keys and the response. estimate
	// is the connection's estimate for the rest, or nil if the call scans no range.
	known    int64
	estimate *estimate
	// writing and entered are set only for a write. scanning is set only for a scan.
	writing  *Gates
	entered  time.Duration
	scanning *client
}

func newPass(g *gate, who Caller, known int64, ranges bool) Pass {
	p := Pass{known: known, work: claim{gate: g, cost: known}}
	if ranges {
		p.estimate = &who.Connection.ranges[g.index]
		p.work.cost += p.estimate.get()
	}
	p.work.weight = p.work.cost
	return p
}

func (p *Pass) enter(ctx context.Context, c *claim, who Caller, timeout time.Duration) (err error) {
	if c.gate.tryPass(c.weight) {
		return nil
	}
	began := time.Now()
	if timeout > 0 {
		timeout = max(timeout-p.Waited, 1)
	}
	c.queue, err = c.gate.wait(ctx, who, c.weight, c.cost, timeout)
	waited := time.Since(began)
	if waited > p.Waited {
		p.Gate = c.gate.name
	}
	p.Waited += waited
	return err
}

// Committed records when a write was committed. at is the zero time if the write was not committed. Call it right
// before Leave or Fail.
func (p *Pass) Committed(at time.Time) {
	if !at.IsZero() {
		p.writing.window.applyDelay.note(int64(time.Since(at)))
	}
}

// Leave frees the call's capacity. It charges the call for the number of keys that it has scanned, and for the bytes of
// its response.
func (p *Pass) Leave(keys int64, bytes int) {
	found := usage.Weight(0, keys, int64(bytes))
	if p.estimate != nil {
		p.estimate.note(max(found, 1))
	}
	p.leave(p.known + found)
}

// Fail is like Leave, for a call that has no result. The call is charged its expected cost.
func (p *Pass) Fail() { p.leave(p.work.cost) }

func (p *Pass) leave(cost int64) {
	if p.writing != nil {
		p.writing.window.leave(p.entered)
		p.writing.resizeWindow()
	}
	if p.scanning != nil {
		p.scanning.scans.Add(-1)
	}
	p.work.leave(cost)
	if p.upload.gate != nil {
		p.upload.leave(p.known)
	}
}
