package kubernetes

import (
	"context"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/report"
)

const (
	// readPeriod lies between two reads of one cache. It is above progressPeriod, or every read of a quiet resource would
	// wait for the API server's next progress request, whatever the member does.
	readPeriod = 125 * time.Millisecond
	// readLimit is how long kube-apiserver waits for its cache.
	readLimit = 3 * time.Second
	// readRetryPause is about what the official client waits before it repeats a failed read.
	readRetryPause = 25 * time.Millisecond
)

// readLog collects when each read was due, and how long it took from then.
type readLog struct {
	mu  sync.Mutex
	all []meter.Timing
}

func (l *readLog) add(due time.Time, took time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, meter.Timing{At: due, Took: took})
}

// between returns the latencies of the reads that overlap a time.
func (l *readLog) between(from, to time.Time) meter.Latencies {
	l.mu.Lock()
	defer l.mu.Unlock()
	return meter.Overlapping(l.all, from, to)
}

// scheduleReads starts a read at first and after every readPeriod, until the traffic ends, and waits for them all.
func (w *watch) scheduleReads(ctx context.Context, first time.Time) {
	var reads sync.WaitGroup
	defer reads.Wait()
	for due := first; sleep(ctx, time.Until(due)) && !w.traffic.endsBefore(due); due = due.Add(readPeriod) {
		reads.Go(func() { w.timeRead(ctx, due) })
	}
}

// timeRead records one read. One that is given up counts with readLimit, and one whose watch is closed does not count.
func (w *watch) timeRead(ctx context.Context, due time.Time) {
	limited, cancel := context.WithDeadline(ctx, due.Add(readLimit))
	defer cancel()
	switch err := w.read(limited); {
	case err == nil:
		w.traffic.reads.add(due, min(time.Since(due), readLimit))
	case ctx.Err() == nil:
		w.traffic.reads.add(due, readLimit)
	}
}

// read does what Kubernetes 1.38 does for a consistent GET or LIST: it gets the current revision with a linearizable
// read, and waits until the cache has reached it.
func (w *watch) read(ctx context.Context) error {
	for {
		response, err := pb.NewKVClient(w.conn).Range(ctx, &pb.RangeRequest{Key: []byte(w.resource.prefix)})
		if err == nil {
			return w.cache.await(ctx, response.GetHeader().GetRevision())
		}
		if !sleep(ctx, readRetryPause) {
			return err
		}
	}
}

func readP99Key(phase string) string { return phase + " read p99" }

func readsGivenUpKey(phase string) string { return phase + " reads given up" }

// readFigures are the figures that setReads records.
func readFigures(phase string) []report.Figure {
	p99, givenUp := readP99Key(phase), readsGivenUpKey(phase)
	return []report.Figure{
		{Key: p99, Title: "read p99, ms", Target: report.BelowEtcd(p99)},
		{Key: givenUp, Title: "reads that reach 3 s", Target: report.AtMost(givenUp, 0)},
	}
}

func (k *kubeRun) setReads(phase string, reads meter.Latencies) {
	inTime, _ := slices.BinarySearch(reads, readLimit)
	k.Set(readP99Key(phase), reads.Quantile(0.99))
	k.Set(readsGivenUpKey(phase), float64(len(reads)-inTime))
}
