//go:build compat

package console

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"troupe/integration/harness"
)

// BenchmarkChanges opens the changes of all keys, after 30,000 heartbeats of 500 bytes. One client puts a key every
// millisecond or so: while each page loads, and for as long again without one.
// integration/bench/README.md has the command.
func BenchmarkChanges(b *testing.B) {
	for _, kind := range []harness.Kind{harness.Troupe, harness.Etcd} {
		b.Run(kind.String(), func(b *testing.B) {
			server := harness.Start(b, harness.Options{Kind: kind})
			s := store{server.Client(b), b}
			s.heartbeats(30_000)
			u := startUI(b, "--endpoints="+server.URL)
			b.Run("first", func(b *testing.B) { benchChanges(b, store{s.Client, b}, u.link+"changes") })
			b.Run("all", func(b *testing.B) { benchChanges(b, store{s.Client, b}, u.link+"changes?last=all") })
		})
	}
}

func benchChanges(b *testing.B, s store, address string) {
	var pages, alone, beside []time.Duration
	for b.Loop() {
		var took time.Duration
		beside = append(beside, s.timePutsDuring(func() {
			began := time.Now()
			send(b, http.MethodGet, address, "").is(http.StatusOK, "kube-node-lease/")
			took = time.Since(began)
		})...)
		alone = append(alone, s.timePutsDuring(func() { time.Sleep(took) })...)
		pages = append(pages, took)
	}
	for name, samples := range map[string][]time.Duration{"page": pages, "put-alone": alone, "put-beside": beside} {
		slices.Sort(samples)
		for _, percent := range []int{50, 99, 100} {
			b.ReportMetric(samples[(len(samples)-1)*percent/100].Seconds()*1000, fmt.Sprintf("%s-p%d-ms", name, percent))
		}
	}
}

// timePutsDuring makes at least one put.
func (s store) timePutsDuring(work func()) []time.Duration {
	done := make(chan struct{})
	result := make(chan []time.Duration, 1)
	go func() {
		var latencies []time.Duration
		defer func() { result <- latencies }()
		for node := 0; s.t.Context().Err() == nil; node++ {
			began := time.Now()
			if _, err := s.Put(s.t.Context(), nodeLease(node), fmt.Sprintf("%0500d", node)); err != nil {
				s.t.Error(err)
			}
			latencies = append(latencies, time.Since(began))
			select {
			case <-done:
				return
			case <-time.After(time.Millisecond):
			}
		}
	}()
	work()
	close(done)
	return <-result
}
