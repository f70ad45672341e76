package admission

import (
	"errors"
)

// ErrMemoryFull is the error for a request that would add keys, leases or watches to a member that has no memory left
// for them.
var ErrMemoryFull = errors.New("gateway: keys, leases and watches fill the memory")

const (
	// watchMarginDivisor makes new watches fail slightly before writes do: 1/watchMarginDivisor of the bound from
	// Memory.State stays free for writes. Otherwise one client that leaks watches would stop the writes of all clients.
	watchMarginDivisor = 12
	// stateKind is the label, in logs and metrics, for rejections with ErrMemoryFull.
	stateKind = "state_bytes"
)

// FitsGrowth reports whether, at the last measurement, memory was left for more keys and leases.
func (g *Gateway) FitsGrowth() bool {
	bytes, bound := g.pool.memory.State()
	return bytes < bound
}

// AdmitGrowth returns ErrMemoryFull if no memory is left for another key, version or lease. Call it before proposing a
// write that adds one.
func (g *Gateway) AdmitGrowth() error { return g.admitState(g.FitsGrowth) }

// FitsWatch reports whether, at the last measurement, memory was left for more watches.
func (g *Gateway) FitsWatch() bool {
	bytes, bound := g.pool.memory.State()
	return bytes < bound-bound/watchMarginDivisor
}

// AdmitWatch returns ErrMemoryFull if no memory is left for another watch. Call it before creating a watch.
func (g *Gateway) AdmitWatch() error { return g.admitState(g.FitsWatch) }

// admitState returns ErrMemoryFull unless fits returns true. It measures the memory again before it fails, because a
// compaction may have freed memory since the last measurement.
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

// Backs reports whether the process really has bytes of unused memory to apply a write. A reservation does not prove
// that, because the pool keeps a minimum capacity even when the member's memory is full. A write that relied on this
// minimum could kill the member, and would kill it again when it is replayed at each start.
func (g *Gateway) Backs(bytes int64) bool {
	if g.findSpace(func() bool { return bytes <= g.pool.memory.Unused() }) {
		return true
	}
	g.warnLimit("apply_bytes", max(g.pool.memory.Unused(), 0)).Int64("bytes", bytes).
		Msg("the changes of a write do not fit into memory; change fewer keys at once, compact, or raise the memory limit")
	return false
}
