package process

import (
	"errors"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/rs/zerolog"
)

// The collector's share of the work is largest while the live heap is small: with Go's default of 100 % a member that
// holds 20 MB collects after every 20 MB of requests. So the percentage is chosen after each collection, such that
// about heapSlackBytes may be allocated until the next one; a large heap falls back to Go's default, which keeps the
// overhead at twice the live heap and no more. More slack would save CPU, but take a small member above kubeadm's
// request of 100 MiB. Where memory is scarce the container's limit makes the collector come sooner,
// and BudgetFor allows less slack.
const (
	heapSlackBytes   = 44 << 20
	gcPercentMin     = 100
	gcPercentMax     = 800
	liveHeapMetric   = "/gc/heap/live:bytes"
	memoryLimitShare = 0.9 // of the container's limit; the rest is for the kernel's pages and thread stacks
)

// gcPercent is the percentage for a live heap of that size.
func gcPercent(live, slack uint64) int {
	if live == 0 {
		return gcPercentMax
	}
	return int(min(gcPercentMax, max(gcPercentMin, slack*100/live)))
}

// TuneMemory sets the memory limit from the container's and keeps the collector's percentage in step with the live
// heap. It leaves alone what the operator has set by GOMEMLIMIT or GOGC, and says once what is in force. It returns
// the budget that follows from the limit.
func TuneMemory(log *zerolog.Logger, containerLimit memlimit.Provider) MemoryBudget {
	line := log.Info()
	if text := os.Getenv("GOMEMLIMIT"); text != "" {
		line.Str("memory-limit-from", "GOMEMLIMIT")
	} else if limit, err := containerLimit(); err == nil {
		debug.SetMemoryLimit(int64(float64(limit) * memoryLimitShare))
		line.Str("memory-limit-from", "cgroup").Uint64("container-limit", limit)
	} else if !errors.Is(err, memlimit.ErrNoLimit) {
		line.Str("container-limit-unknown", err.Error())
	}
	limit := debug.SetMemoryLimit(-1)
	budget := BudgetFor(limit)
	if limit != math.MaxInt64 {
		line.Int64("memory-limit", limit).Int64("value-cache-bytes", budget.ValueCache).
			Int64("gateway-budget-bytes", budget.Gateway)
	}
	if text := os.Getenv("GOGC"); text != "" {
		line.Str("gc-percent", text)
	} else {
		debug.SetGCPercent(gcPercentMax)
		retuneAfterCollection(uint64(budget.gcSlack))
		line.Str("gc-percent", "by heap size")
	}
	line.Msg("memory settings")
	return budget
}

// collectionMark becomes garbage at once, so its cleanup runs after each collection.
type collectionMark struct{ _ [16]byte }

func retuneAfterCollection(slack uint64) {
	runtime.AddCleanup(&collectionMark{}, func(struct{}) {
		sample := []metrics.Sample{{Name: liveHeapMetric}}
		metrics.Read(sample)
		if sample[0].Value.Kind() == metrics.KindUint64 {
			debug.SetGCPercent(gcPercent(sample[0].Value.Uint64(), slack))
		}
		retuneAfterCollection(slack)
	}, struct{}{})
}
