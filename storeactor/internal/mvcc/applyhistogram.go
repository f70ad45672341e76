package mvcc

import (
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// applyBuckets is the number of buckets of etcd's histogram: 0.0001 s times the powers of two.
const (
	applyBuckets     = 20
	applyBucketFirst = 100 * time.Microsecond
)

// ApplyHistogram is etcd_server_apply_duration_seconds. It takes a turn at once, so that an entry costs a few
// additions. A histogram of the library costs a lock, two searches and a hash of the labels for each.
type ApplyHistogram struct {
	description *prometheus.Desc
	mu          sync.Mutex
	cells       [2 * applyNone]applyCell
}

type applyCell struct {
	counts [applyBuckets + 1]uint64
	total  uint64
	sum    time.Duration
}

// NewApplyHistogram makes an empty histogram.
func NewApplyHistogram() *ApplyHistogram {
	return &ApplyHistogram{description: prometheus.NewDesc("etcd_server_apply_duration_seconds",
		"The latency distributions of v2 apply called by backend.", []string{"version", "op", "success"}, nil)}
}

// Add counts the entries of a turn. It gives how many of them took longer than slow, and the longest time.
func (h *ApplyHistogram) Add(entries []applied, slow time.Duration) (count int, slowest time.Duration) {
	if len(entries) == 0 {
		return 0, 0
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for i := range entries {
		e := &entries[i]
		bucket := 0
		for limit := applyBucketFirst; e.took > limit && bucket < applyBuckets; limit *= 2 {
			bucket++
		}
		cell := &h.cells[e.cell]
		cell.counts[bucket]++
		cell.total++
		cell.sum += e.took
		if slowest = max(slowest, e.took); e.took > slow {
			count++
		}
	}
	return count, slowest
}

// Describe implements prometheus.Collector.
func (h *ApplyHistogram) Describe(out chan<- *prometheus.Desc) { out <- h.description }

// Collect implements prometheus.Collector.
func (h *ApplyHistogram) Collect(out chan<- prometheus.Metric) {
	h.mu.Lock()
	cells := h.cells
	h.mu.Unlock()
	for i := range cells {
		cell := &cells[i]
		if cell.total == 0 {
			continue
		}
		below := make(map[float64]uint64, applyBuckets)
		sum, limit := uint64(0), applyBucketFirst.Seconds()
		for b := range applyBuckets {
			sum += cell.counts[b]
			below[limit] = sum
			limit *= 2
		}
		out <- prometheus.MustNewConstHistogram(h.description, cell.total, cell.sum.Seconds(), below,
			"v3", applyNames[i/2], strconv.FormatBool(i%2 == 1))
	}
}
