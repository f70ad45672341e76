package fair

import (
	"context"
	"errors"
	"runtime"
	"runtime/metrics"
	"time"

	"troupe/actors"
)

// Costs are in nanoseconds of a processor. They need to be right only in proportion to each other.
const (
	callCost = int64(20 * time.Microsecond)
	keyCost  = 70
	byteCost = 1
	// unknownRangeCost is expected of a connection's first range, so that a burst of them cannot all pass as cheap.
	unknownRangeCost = int64(500 * time.Microsecond)
	// longReadCost is where letting others run first costs next to nothing.
	longReadCost = int64(200 * time.Microsecond)

	// writesCapacity is about how long a write waits behind those that have passed the gate.
	writesCapacity = int64(2 * time.Millisecond)
	// readsCapacity is per processor, and has room for one piece of a range.
	readsCapacity = int64(1200 * time.Microsecond)
	// writesMax is what raft's mailbox takes.
	writesMax = 16 << 10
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
	// OthersEntries counts the applied entries that no caller of this member has waited for. It may be nil.
	OthersEntries func() uint64
}

// Gates are the gates of one member. It is safe for concurrent use.
type Gates struct {
	writes, uploads, reads, scans gate
	clients                       clients
	company                       company
	// writeCost is the part of callCost that further processors cannot take over.
	writeCost int64
}

// Start spawns the actors of the gates.
func Start(system *actors.System, cfg Config) (*Gates, error) {
	procs := int64(runtime.GOMAXPROCS(0))
	g := &Gates{writeCost: callCost / min(procs, 10)}
	if g.company.othersEntries = cfg.OthersEntries; cfg.OthersEntries == nil {
		g.company.othersEntries = func() uint64 { return 0 }
	}
	runnable := []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}} // only the actor reads it
	g.writes.idle = func() bool {
		metrics.Read(runnable)
		return int64(runnable[0].Value.Uint64()) <= procs/2 && (cfg.Applying == nil || !cfg.Applying())
	}
	g.writes.name, g.writes.capacity, g.writes.company = "writes", writesCapacity, &g.company
	g.uploads.name, g.uploads.capacity = "uploads", uploadsCapacity
	g.reads.name, g.reads.capacity = "reads", procs*readsCapacity
	g.scans.name, g.scans.capacity = "scans", min(max(procs, scansMin), scansMax)
	for i, one := range g.all() {
		one.index, one.clients = i, &g.clients
		if err := one.spawn(system); err != nil {
			return nil, errors.Join(err, g.Stop(context.Background()))
		}
	}
	return g, nil
}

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

// Write waits until a write of so many bytes may be proposed; ranges says that it may look at many keys. It fails with
// the cause of ctx, with context.DeadlineExceeded after patience, with actors.ErrFull or with actors.ErrStopped.
func (g *Gates) Write(ctx context.Context, who Caller, bytes int, ranges bool, patience time.Duration) (Pass, error) {
	known := g.writeCost + int64(bytes)*byteCost
	p := newPass(&g.writes, who, known, ranges)
	if bytes > uploadBytesMin {
		p.upload = claim{gate: &g.uploads, weight: min(int64(bytes), uploadsCapacity), cost: known}
		if err := p.enter(ctx, &p.upload, who, patience); err != nil {
			return p, err
		}
	}
	err := p.enter(ctx, &p.work, who, patience)
	if err != nil && p.upload.gate != nil {
		p.upload.leave(known)
	}
	return p, err
}

// Read waits until a short read may run: that of single keys or, with ranges, one piece of a range. It fails as Write
// does, but has no patience to run out.
func (g *Gates) Read(ctx context.Context, who Caller, ranges bool) (Pass, error) {
	p := newPass(&g.reads, who, callCost, ranges)
	err := p.enterToRead(ctx, who)
	return p, err
}

// Scan is Read for one that may take long and cannot be split. Scans wait only for each other.
func (g *Gates) Scan(ctx context.Context, who Caller) (Pass, error) {
	p := newPass(&g.scans, who, callCost, true)
	p.work.weight = 1
	err := p.enterToRead(ctx, who)
	return p, err
}

// enterToRead lets other goroutines run before a long read. It would keep its processor to the end, so that the calls
// behind it would wait in Go's run queue, in order of arrival, and each would find the gate free.
func (p *Pass) enterToRead(ctx context.Context, who Caller) error {
	err := p.enter(ctx, &p.work, who, 0)
	if err == nil && p.work.cost >= longReadCost {
		runtime.Gosched()
	}
	return err
}

// Pass is what a call holds after its gates. Unless it came with an error, the caller must call Leave or Fail.
type Pass struct {
	// Waited is how long the call was queued.
	Waited time.Duration

	work, upload claim
	// known is the cost without the keys looked at and the response. estimate is the connection's for those, or nil.
	known    int64
	estimate *estimate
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

func (p *Pass) enter(ctx context.Context, c *claim, who Caller, patience time.Duration) (err error) {
	if c.gate.tryPass(c.weight) {
		return nil
	}
	began := time.Now()
	if others := c.gate.company; others != nil &&
		who.Connection.extra.take(c.weight, others.allowance(who.Client, began)) {
		c.extra = &who.Connection.extra
		return nil
	}
	if patience > 0 {
		patience = max(patience-p.Waited, 1)
	}
	c.queue, err = c.gate.wait(ctx, who, c.weight, c.cost, patience)
	p.Waited += time.Since(began)
	return err
}

// Leave frees the call's capacity, and charges it for the keys that it has looked at and the bytes of its response.
func (p *Pass) Leave(keys int64, bytes int) {
	found := keys*keyCost + int64(bytes)*byteCost
	if p.estimate != nil {
		p.estimate.note(max(found, 1))
	}
	p.leave(found)
}

// Fail is Leave for a call without a result, which says nothing about the cost of its connection's next one.
func (p *Pass) Fail() { p.leave(0) }

func (p *Pass) leave(found int64) {
	p.work.leave(p.known + found)
	if p.upload.gate != nil {
		p.upload.leave(p.known)
	}
}
