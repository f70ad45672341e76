package node

import (
	"context"

	"github.com/rs/zerolog"

	"troupe/cmd/node/internal/process"
	"troupe/cmd/node/member"
	"troupe/gateway"
)

var _ gateway.Memory = (*process.MemoryPool)(nil)

// resources adapts the member's memory pool and gateway to the memory and the processors that the process may use.
type resources struct {
	memory *process.Memory
	// processors is nil if the member is embedded in another program, which then controls GOMAXPROCS.
	processors *process.Processors
	// pool and gateway are set before the member actor starts its periodic jobs.
	pool    *process.MemoryPool
	gateway *gateway.Server
}

// newResources tunes Go's runtime for the member, and keeps tuning the garbage collector until ctx ends. If shared is
// true, the member is embedded in another program, and newResources changes no setting of the process.
func newResources(ctx context.Context, log *zerolog.Logger, shared bool) *resources {
	if shared {
		return &resources{memory: process.SharedMemory(log)}
	}
	r := &resources{processors: new(process.Processors)}
	r.processors.Follow()
	process.TuneTimers(log)
	r.memory = process.TuneMemory(ctx, log)
	return r
}

// periodicJobs returns the job that adapts the member when the CPU or memory limit of its container changes. It returns
// nil if r is nil, as in a simulation.
func (r *resources) periodicJobs() []member.PeriodicJob {
	if r == nil {
		return nil
	}
	return []member.PeriodicJob{{Name: "follow the container", Every: process.FollowPause, Always: true, Run: r.follow}}
}

func (r *resources) follow(context.Context) {
	if r.processors != nil {
		r.processors.Follow()
	}
	r.gateway.FollowProcessors()
	r.pool.Follow()
}

// leftForCache returns the function for datafiles.Seams.CacheBytes, which reports how much memory is left for the page
// cache. It returns nil if r is nil.
func (r *resources) leftForCache() func() int64 {
	if r == nil {
		return nil
	}
	return r.memory.LeftForCache
}
