//go:build slow

package kubernetes

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/harness"
)

func TestCache_RequestsProgressAtMostOncePerPeriodWhileReadsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		c, begin := newCache(), time.Now()
		requests := make(chan int64, 100)
		go c.requestProgress(ctx, func() { requests <- time.Since(begin).Milliseconds() })
		// Each read starts at a millisecond, and the watch reaches its revision so much later.
		for i, read := range []struct{ at, wait time.Duration }{{500, 10}, {520, 10}, {550, 160}, {1000, 10}} {
			revision := int64(10 * (i + 1))
			time.Sleep(time.Until(begin.Add(read.at * time.Millisecond)))
			time.AfterFunc(time.Millisecond, func() { c.advance(revision - 1) })
			time.AfterFunc(read.wait*time.Millisecond, func() { c.advance(revision) })
			err := c.await(ctx, revision)
			if ended := time.Since(begin); err != nil || ended != (read.at+read.wait)*time.Millisecond {
				t.Errorf("read %d ends after %v with %v", i, ended, err)
			}
		}
		time.Sleep(time.Second)
		if err := c.await(ctx, 40); err != nil {
			t.Errorf("a read of a revision that the cache has: %v", err)
		}
		limited, stop := context.WithTimeout(ctx, progressPeriod/2)
		defer stop()
		if err := c.await(limited, 41); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a read of a revision that never comes: %v", err)
		}
		time.Sleep(time.Second)
		var got []int64
		for len(requests) > 0 {
			got = append(got, <-requests)
		}
		if want := []int64{500, 600, 700, 1000, 2010}; !slices.Equal(got, want) {
			t.Errorf("requests in the milliseconds %v, want %v", got, want)
		}
	})
}

func TestWatchResponse_GivesLagsAndTheRevisionReached(t *testing.T) {
	written := func(revision int64, ago time.Duration) *mvccpb.Event {
		value := binary.BigEndian.AppendUint64(nil, uint64(time.Now().Add(-ago).UnixNano()))
		return &mvccpb.Event{Kv: &mvccpb.KeyValue{ModRevision: revision, Value: value}}
	}
	var got watchResponse
	take := func(r *pb.WatchResponse) error {
		r.Header = &pb.ResponseHeader{Revision: 90}
		data, err := rpc.RawCodec{}.Marshal(r)
		return errors.Join(err, got.Take(data))
	}
	err := take(&pb.WatchResponse{Events: []*mvccpb.Event{written(5, 2*time.Hour), written(7, time.Hour)}})
	for i := range got.lags {
		got.lags[i] = got.lags[i].Round(time.Hour)
	}
	if err != nil || got.revision != 7 || !slices.Equal(got.lags, []time.Duration{2 * time.Hour, time.Hour}) {
		t.Errorf("events: %+v, %v", got, err)
	}
	if err := take(&pb.WatchResponse{WatchId: -1}); err != nil || got.revision != 90 || len(got.lags) != 0 {
		t.Errorf("a progress notification: %+v, %v", got, err)
	}
	if err := take(&pb.WatchResponse{Canceled: true, CompactRevision: 50}); !errors.Is(err, errWatchCanceled) {
		t.Errorf("a cancellation: %v", err)
	}
}

func TestReadsTable_ChecksEachPhase(t *testing.T) {
	scenarios, err := parseCapacity(t, "-phases calm,resume,kill").Choose(ReadsName)
	if err != nil {
		t.Fatal(err)
	}
	measured := func(reads map[string]meter.Latencies) report.Values {
		k := kubeRun{Trial: &runner.Trial{Values: report.Values{}}}
		for phase, l := range reads {
			k.setReads(phase, l)
			k.Set(longestReadKey(phase), l.Quantile(1))
		}
		return k.Values
	}
	fast := slices.Repeat(meter.Latencies{time.Millisecond}, 500)
	slow := meter.Latencies{time.Second}
	troupe := measured(map[string]meter.Latencies{
		"calm": fast, "resume": slow, "kill": fast.With(meter.Latencies{readLimit, readLimit}),
	})
	etcd := measured(map[string]meter.Latencies{"calm": slow, "resume": fast, "kill": slow})
	plan := runner.Plan{Scale: 1, Rounds: 1, Reference: harness.Etcd}
	want := "| calm | 1 / 1000 | 0 / 0 | 1 / 1000 | met |\n" +
		"| the watches resume from history | **1000** / 1 | 0 / 0 | **1000** / 1 | **missed** |\n" +
		"| the leader is killed | 1 / 1000 | **2** / 0 | **3000** / 1000 | **missed** |\n"
	if got := scenarios[0].Table(plan, troupe, etcd, false); !strings.HasSuffix(got, want) {
		t.Errorf("got\n%swant at its end\n%s", got, want)
	}
	if got := scenarios[0].Table(plan, troupe, etcd, true); strings.Contains(got, "missed") {
		t.Errorf("the manual's table has verdicts:\n%s", got)
	}
	if _, err := parseCapacity(t, "-phases load").Choose(ReadsName); err == nil {
		t.Error("a phase of the large scenarios is accepted")
	}
}
