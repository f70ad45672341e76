package process

import (
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/rs/zerolog"
)

// With Go's default of 100 %, a busy member that holds 10 MB collects after every 10 MB of requests, and spends much
// of its CPU on that. Fixed slack would save the CPU, but also double the memory of a member with little to do. So the
// percentage is chosen after each collection, to last gcInterval at the current rate of allocation. The slack is at
// most heapSlackBytes, which keeps a small member near kubeadm's request of 100 MiB, and never less than Go's default.
// Where memory is scarce the container's limit makes the collector come sooner, and BudgetFor allows less slack.
const (
	gcInterval       = 500 * time.Millisecond
	heapSlackBytes   = 44 << 20
	gcPercentMin     = 100
	gcPercentMax     = 800
	liveHeapMetric   = "/gc/heap/live:bytes"
	allocatedMetric  = "/gc/heap/allocs:bytes"
	memoryLimitShare = 0.9 // of the container's limit; the rest is for the kernel's pages and thread stacks
)

// gcTuner chooses the collector's percentage.
type gcTuner struct {
	slackMax int64
	// at and allocated are the time and the bytes allocated so far, as of the last collection.
	at        time.Time
	allocated uint64
}

// collected returns the percentage that holds until the next collection.
func (g *gcTuner) collected(now time.Time, allocated, live uint64) int {
	rate := float64(allocated-g.allocated) / max(now.Sub(g.at), time.Millisecond).Seconds()
	g.at, g.allocated = now, allocated
	slack := min(rate*gcInterval.Seconds(), float64(g.slackMax))
	return int(min(gcPercentMax, max(gcPercentMin, 100*slack/float64(max(live, 1)))))
}

// TuneMemory gives the collector the memory limit, and keeps its percentage in step with the heap and the load unless
// the operator has set GOGC. It says once what is in force, and returns the budget that follows from the limit.
func TuneMemory(log *zerolog.Logger, containerLimit memlimit.Provider) MemoryBudget {
	limit := FindMemoryLimit(containerLimit)
	debug.SetMemoryLimit(limit.Bytes)
	budget := BudgetFor(limit.Bytes)
	if budget.total() > limit.Bytes {
		log.Warn().Int64("memory-limit", limit.Bytes).Int64("needed-bytes", budget.total()).
			Msg("the smallest caches and queues exceed the memory limit when all are full; raise the limit")
	}
	line := log.Info().AnErr("container-limit-unknown", limit.containerErr)
	if limit.container > 0 {
		line.Uint64("container-limit", limit.container)
	}
	if limit.Bytes != math.MaxInt64 {
		line.Str("memory-limit-from", limit.source).Int64("memory-limit", limit.Bytes).
			Int64("value-cache-bytes", budget.ValueCache).Int64("gateway-budget-bytes", budget.Gateway)
	}
	if text := os.Getenv("GOGC"); text != "" {
		line.Str("gc-percent", text)
	} else {
		retuneAfterCollection(&gcTuner{slackMax: budget.gcSlack, at: time.Now()})
		line.Str("gc-percent", "by heap size")
	}
	line.Msg("memory settings")
	return budget
}

// collectionMark becomes garbage at once, so its cleanup runs after each collection.
type collectionMark struct{ _ [16]byte }

func retuneAfterCollection(g *gcTuner) {
	runtime.AddCleanup(&collectionMark{}, func(struct{}) {
		sample := []metrics.Sample{{Name: allocatedMetric}, {Name: liveHeapMetric}}
		metrics.Read(sample)
		if sample[0].Value.Kind() == metrics.KindUint64 && sample[1].Value.Kind() == metrics.KindUint64 {
			debug.SetGCPercent(g.collected(time.Now(), sample[0].Value.Uint64(), sample[1].Value.Uint64()))
		}
		retuneAfterCollection(g)
	}, struct{}{})
}
