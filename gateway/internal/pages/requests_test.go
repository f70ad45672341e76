package pages

import (
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/gateway/internal/telemetry"
)

func TestRequests_CoverOnlyTheInterval(t *testing.T) {
	times, err := telemetry.NewRequestTimes(nil)
	if err != nil {
		t.Fatal(err)
	}
	put := &pb.InternalRaftRequest{Put: &pb.PutRequest{}}
	for _, c := range []struct {
		fast          int
		slow, elapsed time.Duration
		want          string
	}{
		{1000, time.Second, 0, "requests: - per second | p50 - | p99 -"},
		{0, time.Minute, time.Second, "requests: 1 per second | p50 16.38s | p99 16.38s"},
		{19, 100 * time.Millisecond, 2 * time.Second, "requests: 10 per second | p50 4ms | p99 128ms"},
	} {
		before := times.Counts()
		for range c.fast {
			times.Proposed(put, 3*time.Millisecond, nil)
		}
		times.Proposed(&pb.InternalRaftRequest{Txn: &pb.TxnRequest{}}, c.slow, nil)
		if got := viewRequests(before, times.Counts(), c.elapsed.Seconds()).String(); got != c.want {
			t.Errorf("%s, want %s", got, c.want)
		}
	}
	if got := viewRequests(times.Counts(), times.Counts(), 1).String(); got != "requests: 0 per second | p50 - | p99 -" {
		t.Errorf("when idle, %s", got)
	}
}
