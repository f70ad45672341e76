package node

import (
	"context"

	"github.com/rs/zerolog"

	"troupe/cmd/node/internal/process"
	"troupe/cmd/node/member"
	"troupe/gateway"
)

var _ gateway.Memory = (*process.MemoryPool)(nil)

// resources connects the memory and the processors that the process may use to what is sized by them.
type resources struct {
	memory *process.Memory
	// processors is nil if a host program controls them.
	processors *process.Processors
	// These are set before the member actor begins its duties.
	pool    *process.MemoryPool
	gateway *gateway.Server
}

// newResources tunes the process until ctx ends, unless that is shared with a host program.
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

// periodicJobs follow a container that is resized. A nil r, as in a simulation, has none.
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

// leftForCache is datafiles.Seams.CacheBytes.
func (r *resources) leftForCache() func() int64 {
	if r == nil {
		return nil
	}
	return r.memory.LeftForCache
}
