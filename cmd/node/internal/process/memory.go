package process

import (
	"context"
	"os"
	"runtime/debug"
	"time"

	"github.com/rs/zerolog"
)

// With Go's default of 100 %, a busy member that holds 10 MB collects after every 10 MB of requests, and spends much
// of its CPU on that. Fixed slack would save the CPU, but also double the memory of a member with little to do. So the
// percentage is chosen after each collection, to last gcInterval at the current rate of allocation. The slack is at
// most heapSlackBytes, which keeps a small member near kubeadm's request of 100 MiB.
//
// The percentage also has a floor. A small heap is quickly marked, so half of Go's default costs it little CPU. A large
// one belongs to a member whose limit is CPU, so the floor rises with the heap, to Go's default at largeHeapBytes.
// Where memory is scarce the container's limit makes the collector come sooner.
const (
	gcInterval       = 400 * time.Millisecond
	heapSlackBytes   = 44 << 20
	largeHeapBytes   = 64 << 20
	gcPercentMin     = 50
	gcPercentLarge   = 100
	gcPercentMax     = 800
	memoryLimitShare = 0.9 // of the container's limit; the rest is for the kernel's pages and thread stacks
	// memoryLimitMin holds an idle member, the least that clients get, and the smallest queues when they are full.
	memoryLimitMin = 96 << 20
)

// Calls are slower during a collection. If an ordinary load caused one every second, that would raise the 99th
// percentile of its latency by a third. So a slack of up to calmSlackBytes is spent on making collections rarer still.
const (
	calmGCInterval = 3 * time.Second
	calmSlackBytes = 12 << 20
)

// gcTuner chooses the collector's percentage.
type gcTuner struct {
	// at and allocated are the time and the bytes allocated so far, as of the last collection.
	at        time.Time
	allocated int64
}

// collected returns the percentage that holds until the next collection.
func (g *gcTuner) collected(now time.Time, allocated, live int64) int {
	// One short burst, such as the start, at most doubles the slack.
	rate := float64(allocated-g.allocated) / max(now.Sub(g.at), gcInterval/2).Seconds()
	g.at, g.allocated = now, allocated
	slack := max(min(rate*gcInterval.Seconds(), heapSlackBytes), min(rate*calmGCInterval.Seconds(), calmSlackBytes))
	floor := min(gcPercentLarge, max(gcPercentMin, gcPercentLarge*float64(live)/largeHeapBytes))
	return int(min(gcPercentMax, max(floor, 100*slack/float64(max(live, 1)))))
}

// TuneMemory gives the collector the memory limit, and keeps its percentage in step with the heap and the load unless
// the operator has set GOGC. It says once what is in force.
func TuneMemory(ctx context.Context, log *zerolog.Logger) *Memory {
	memory, err := newMemory(log, ownCgroup(), false)
	limit := memory.Limit()
	if limit.steering < memoryLimitMin {
		log.Warn().Int64("memory-limit", limit.steering).Int64("needed-bytes", memoryLimitMin).
			Msg("the smallest caches and queues exceed the memory limit when all are full; raise the limit")
	}
	afterEachCollection(ctx, func() { memory.Limit() }) // a start reads the index before any duty runs
	line := limit.describe(log.Info().AnErr("container-limit-unknown", err))
	if text := os.Getenv("GOGC"); text != "" {
		line.Str("gc-percent", text)
	} else {
		memory.back = new(memoryBack)
		tuner, meter := gcTuner{at: time.Now()}, newMeter()
		afterEachCollection(context.Background(), func() {
			m := meter.read()
			debug.SetGCPercent(tuner.collected(time.Now(), m.allocated, m.live))
		})
		line.Str("gc-percent", "by heap size")
	}
	line.Msg("memory settings")
	return memory
}
