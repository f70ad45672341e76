package admission

import (
	"errors"
	"math"
)

// ErrMemoryFull refuses what would add keys, leases or watches to a member that has no memory left for them.
var ErrMemoryFull = errors.New("gateway: keys, leases and watches fill the memory")

// StateMemory is a Memory that knows how much the member holds beyond the pool: mostly its keys, leases and watches.
// No call holds those, so waiting does not free them.
type StateMemory interface {
	Memory
	// State returns that size, and the size from which it must not grow. It is called for each write, and does not wait.
	State() (bytes, bound int64)
	// Unused returns what the member leaves of its limit. Unlike the capacity, it has no lower bound.
	Unused() int64
}

const (
	// watchMarginDivisor gives the part of the bound that watches leave to writes. Otherwise one client that leaks
	// watches would stop the writes of all.
	watchMarginDivisor = 12
	// stateKind names these refusals in logs and metrics.
	stateKind = "state_bytes"
)

func (g *Gateway) state() (bytes, bound int64) {
	if g.stateMemory == nil {
		return 0, math.MaxInt64
	}
	return g.stateMemory.State()
}

// FitsGrowth reports whether the last measurement has left memory for more keys and leases.
func (g *Gateway) FitsGrowth() bool {
	bytes, bound := g.state()
	return bytes < bound
}

// AdmitGrowth comes before a write that adds a key, a version or a lease is proposed. It fails with ErrMemoryFull.
func (g *Gateway) AdmitGrowth() error { return g.admitState(g.FitsGrowth) }

// FitsWatch reports whether the last measurement has left memory for more watches.
func (g *Gateway) FitsWatch() bool {
	bytes, bound := g.state()
	return bytes < bound-bound/watchMarginDivisor
}

// AdmitWatch comes before a watch is created. It fails with ErrMemoryFull.
func (g *Gateway) AdmitWatch() error { return g.admitState(g.FitsWatch) }

// admitState measures again before it refuses, because a compaction may have freed memory since.
func (g *Gateway) admitState(fits func() bool) error {
	if g.findRoom(fits) {
		return nil
	}
	bytes, bound := g.state()
	g.rejected.WithLabelValues(stateKind).Inc()
	g.warnLimit(stateKind, bound).Int64("bytes", bytes).
		Msg("keys, leases and watches fill the memory, refusing more; raise the memory limit, or delete keys and compact")
	return ErrMemoryFull
}

// Backs reports whether reserved bytes really exist. A full member keeps a least capacity on credit. That is no ground
// for a write, which would kill it again at each start.
func (g *Gateway) Backs(bytes int64) bool {
	if g.stateMemory == nil || g.findRoom(func() bool { return bytes <= g.stateMemory.Unused() }) {
		return true
	}
	g.warnLimit("apply_bytes", max(g.stateMemory.Unused(), 0)).Int64("bytes", bytes).
		Msg("the changes of a write do not fit into memory; change fewer keys at once, compact, or raise the memory limit")
	return false
}
