package fair

import (
	"context"
	"errors"
	"runtime"
	"time"

	"troupe/actors"
	"troupe/gateway/internal/usage"
)

// Costs are the weights of package usage: about nanoseconds of a processor.
const (
	// unknownRangeCost is expected of a connection's first range, so that a burst of them cannot all pass as cheap.
	unknownRangeCost = int64(500 * time.Microsecond)
	// longReadCost is where letting others run first costs next to nothing.
	longReadCost = int64(200 * time.Microsecond)

	// readsCapacity is per processor, and has room for one piece of a range.
	readsCapacity = int64(1200 * time.Microsecond)
	// writeWeight is what the store does for each operation, one after another. A write weighs that, its bytes and the
	// keys that it may scan. It does not weigh usage.CallWeight, which handlers spend side by side.
	writeWeight = int64(2 * time.Microsecond)
	// writeWeightMax bounds the weight of one write. A write that raft has lost holds its weight until its timeout, and
	// others pass only once the window has grown beyond that weight. With this bound, that takes milliseconds.
	writeWeightMax = int64(8 * time.Millisecond)
	// passedMax leaves a part of raft's mailbox to the requests that pass no gate.
	passedMax = 15 << 10
	// uploadBytesMin is the size above which a write needs a part of uploadsCapacity. That fills one turn of raft, and the
	// uploads of a whole cluster fit into the space that the leader's WAL has preallocated.
	uploadBytesMin  = 4 << 10
	uploadsCapacity = 8 << 20
	// scansMax bounds the responses that are being built before memory is reserved for them.
	scansMin, scansMax = 2, 4
)

// Config configures Gates.
type Config struct {
	// Applying reports whether the store has entries to work on. It may be nil.
	Applying func() bool
}

// Gates are the gates of one member. It is safe for concurrent use.
type Gates struct {
	writes, uploads, reads, scans gate
	clients                       clients
	window                        window
	// reservedScan is one more slot, for a client that has no other scan. Nobody waits for it, so its actor does not run.
	reservedScan gate
}

// Start spawns the actors of the gates.
func Start(system *actors.System, cfg Config) (*Gates, error) {
	g := new(Gates)
	g.writes.resize = func() {
		// While no write ends, the writes in flight grow older. If the store is idle, they wait for their commit, and the
		// window should grow. If the store is busy, they may wait for the store, and more writes would only add to that.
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

// SetProcessors sizes the gates for reads. Calls that wait notice when the next one leaves.
func (g *Gates) SetProcessors(count int) {
	g.reads.capacity.Store(int64(count) * readsCapacity)
	g.scans.capacity.Store(min(max(int64(count), scansMin), scansMax))
}

func (g *Gates) resizeWindow() { g.writes.capacity.Store(g.window.size(now())) }

const gateCount = 4

func (g *Gates) all() [gateCount]*gate { return [...]*gate{&g.writes, &g.uploads, &g.reads, &g.scans} }

// Stop ends the actors. Calls that still wait pass, and later ones that would wait fail with actors.ErrStopped.
func (g *Gates) Stop(ctx context.Context) (err error) {
	for _, one := range g.all() {
		if one.ref.Valid() {
			err = errors.Join(err, one.ref.Stop(ctx))
		}
	}
	return err
}

// Write waits until a write of so many operations and bytes may be proposed; ranges says that it may look at many keys.
// It fails with the cause of ctx, with context.DeadlineExceeded after timeout, or with actors.ErrFull or ErrStopped.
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

// Read waits until a short read may run: that of single keys or, with ranges, one piece of a range. It fails as Write
// does, but has no timeout.
func (g *Gates) Read(ctx context.Context, who Caller, ranges bool) (Pass, error) {
	p := newPass(&g.reads, who, usage.CallWeight, ranges)
	err := p.enterToRead(ctx, who)
	return p, err
}

// Scan is Read for a read that may take long and cannot be split. Scans have a gate of their own, so that a short read
// never waits for one.
//
// A fair queue cannot interrupt a scan that runs. If client A fills all slots with scans of 2 s, a scan of client B
// would be next and still wait up to 2 s. So one more slot is reserved for a client that has no other scan running or
// waiting. B takes it at once, and A cannot.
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

// enterToRead passes the gate, and yields the processor before a long read.
//
// A gate can order only the calls that have reached it. If 100 long reads arrive on one processor, the first runs to
// its end before the second even starts. Each finds the gate free, and all wait in Go's run queue in order of arrival.
// So a long read yields while it holds its weight. The others then run as far as the gate, fill it, and queue there.
func (p *Pass) enterToRead(ctx context.Context, who Caller) error {
	err := p.enter(ctx, &p.work, who, 0)
	if err == nil && p.work.cost >= longReadCost {
		runtime.Gosched()
	}
	return err
}

// Pass is what a call holds after its gates. Unless it came with an error, the caller must call Leave or Fail.
type Pass struct {
	// Waited is how long the call was queued, and Gate the actor at which it spent most of that time.
	Waited time.Duration
	Gate   string

	work, upload claim
	// known is the cost without the keys looked at and the response. estimate is the connection's for those, or nil.
	known    int64
	estimate *estimate
	// writing and entered are set for a write, and scanning for a scan.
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

// Committed tells when a write was committed; the zero time if it was not. It comes right before Leave or Fail.
func (p *Pass) Committed(at time.Time) {
	if !at.IsZero() {
		p.writing.window.applyDelay.note(int64(time.Since(at)))
	}
}

// Leave frees the call's capacity, and charges it for the keys that it has looked at and the bytes of its response.
func (p *Pass) Leave(keys int64, bytes int) {
	found := usage.Weight(0, keys, int64(bytes))
	if p.estimate != nil {
		p.estimate.note(max(found, 1))
	}
	p.leave(p.known + found)
}

// Fail is Leave for a call without a result. It is charged what it was expected to cost.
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
