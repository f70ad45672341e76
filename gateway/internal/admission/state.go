package admission

import (
	"errors"
)

// ErrMemoryFull refuses what would add keys, leases or watches to a member that has no memory left for them.
var ErrMemoryFull = errors.New("gateway: keys, leases and watches fill the memory")

const (
	// watchMarginDivisor gives the part of the bound that watches leave to writes. Otherwise one client that leaks
	// watches would stop the writes of all.
	watchMarginDivisor = 12
	// stateKind names these refusals in logs and metrics.
	stateKind = "state_bytes"
)

// FitsGrowth reports whether the last measurement has left memory for more keys and leases.
func (g *Gateway) FitsGrowth() bool {
	bytes, bound := g.pool.memory.State()
	return bytes < bound
}

// AdmitGrowth comes before a write that adds a key, a version or a lease is proposed. It fails with ErrMemoryFull.
func (g *Gateway) AdmitGrowth() error { return g.admitState(g.FitsGrowth) }

// FitsWatch reports whether the last measurement has left memory for more watches.
func (g *Gateway) FitsWatch() bool {
	bytes, bound := g.pool.memory.State()
	return bytes < bound-bound/watchMarginDivisor
}

// AdmitWatch comes before a watch is created. It fails with ErrMemoryFull.
func (g *Gateway) AdmitWatch() error { return g.admitState(g.FitsWatch) }

// admitState measures again before it refuses, because a compaction may have freed memory since.
func (g *Gateway) admitState(fits func() bool) error {
	if g.findSpace(fits) {
		return nil
	}
	bytes, bound := g.pool.memory.State()
	g.rejected.WithLabelValues(stateKind).Inc()
	g.warnLimit(stateKind, bound).Int64("bytes", bytes).
		Msg("keys, leases and watches fill the memory, refusing more; raise the memory limit, or delete keys and compact")
	return ErrMemoryFull
}

// Backs reports whether reserved bytes really exist. A full member keeps a least capacity on credit. That is no ground
// for a write, which would kill it again at each start.
func (g *Gateway) Backs(bytes int64) bool {
	if g.findSpace(func() bool { return bytes <= g.pool.memory.Unused() }) {
		return true
	}
	g.warnLimit("apply_bytes", max(g.pool.memory.Unused(), 0)).Int64("bytes", bytes).
		Msg("the changes of a write do not fit into memory; change fewer keys at once, compact, or raise the memory limit")
	return false
}
