//go:build slow

package fieldreports

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/harness"
)

// A watcher that has begun to read 30 MB of history gets all of it, though it is compacted meanwhile.
func TestWatch_ResumedWatcherSurvivesCompaction(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	s := harness.Start(t, harness.Options{})
	a, slow := newAPI(t, s), newAPI(t, s)
	last := writeJob(a)
	stream := slow.watch(&pb.WatchCreateRequest{Key: []byte("model"), StartRevision: 1})
	if r := slow.receive(stream); !r.Created {
		t.Fatalf("watch: %v", r)
	}
	seen := len(slow.receive(stream).Events)
	a.compact(last)
	for seen < jobValues {
		r := slow.receive(stream)
		if r.Canceled {
			t.Fatalf("cancelled after %d events: %v", seen, r)
		}
		seen += len(r.Events)
	}
}
