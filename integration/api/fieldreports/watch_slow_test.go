//go:build slow

package fieldreports

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/harness"
)

// A job writes this many values of this size, and then compacts.
const jobValues, jobBytes = 100, 300_000

func writeJob(a *api) (last int64) {
	for range jobValues {
		last = a.put("model", string(make([]byte, jobBytes)))
	}
	return last
}

// etcd-io/etcd#10280, #19064: a watcher that is 30 MB behind gets all events, though they are compacted meanwhile.
func TestWatch_LaggingWatcherSurvivesCompaction(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	s := harness.Start(t, harness.Options{})
	a, slow := newAPI(t, s), newAPI(t, s)
	stream := slow.watch(&pb.WatchCreateRequest{Key: []byte("model")})
	if r := slow.receive(stream); !r.Created {
		t.Fatalf("watch: %v", r)
	}
	a.compact(writeJob(a))
	if err := readVersions(stream, jobValues); err != nil {
		t.Fatal(err)
	}
}
