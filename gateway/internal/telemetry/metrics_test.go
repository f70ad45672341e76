package telemetry

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func TestSlow_TheNextLineCountsThoseSuppressed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		m := New(Config{Registry: prometheus.NewRegistry(), Log: zerolog.New(&log)})
		for _, calls := range []int{slowLinesPerSecondMax + 5, 1} {
			for range calls {
				m.Slow(CallOf(t.Context()), "Put", &pb.PutRequest{}, Outcome{})
			}
			time.Sleep(2 * time.Second)
		}
		if text := log.String(); strings.Count(text, "\n") != slowLinesPerSecondMax+1 ||
			!strings.Contains(text, `"suppressed":5`) {
			t.Error(text)
		}
	})
}

func TestRecorder_DoesNotAllocate(t *testing.T) {
	m, put := New(Config{Registry: prometheus.NewRegistry()}), &pb.InternalRaftRequest{Put: &pb.PutRequest{}}
	if n := testing.AllocsPerRun(100, func() {
		_ = m.CountClient(t.Context(), "unary")
		m.Requests.Proposed(put, time.Second, nil)
		m.ObserveRead("Range", time.Second, nil)
		m.ObserveRange(time.Second, nil)
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestKindOf_NamesTheFieldThatIsSet(t *testing.T) {
	for want, r := range map[string]*pb.InternalRaftRequest{
		"Put":          {Put: &pb.PutRequest{}},
		"Compaction":   {Header: &pb.RequestHeader{}, Compaction: &pb.CompactionRequest{}},
		"AuthUserList": {AuthUserList: &pb.AuthUserListRequest{}},
		"unknown":      {ID: 1},
	} {
		if got := KindOf(r); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
