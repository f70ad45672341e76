//go:build slow

package packing

import (
	"bufio"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/harness"
	"troupe/integration/harness/cgroup"
)

// trickle reads 20 kB a second until a time, and then at full speed.
type trickle struct {
	from  io.Reader
	until time.Time
}

func (r trickle) Read(p []byte) (int, error) {
	if time.Now().Before(r.until) {
		time.Sleep(100 * time.Millisecond)
		p = p[:min(len(p), 2000)]
	}
	return r.from.Read(p)
}

// putAfterShortage returns the revision of a large put. The member refuses it until it has closed enough stalled
// connections, which is later on a machine that opens them slowly. Any other error fails the test.
func putAfterShortage(t *testing.T, client *clientv3.Client, bytes int) (revision int64) {
	const backOff = time.Second
	harness.Eventually(t, waitTimeout, "the stalled watchers leave memory for a put", func() error {
		r, err := client.Put(harness.Context(t, waitTimeout), t.Name()+"/later", strings.Repeat("v", bytes))
		if errors.Is(err, rpctypes.ErrTooManyRequests) {
			time.Sleep(backOff)
			return err
		}
		must(t, err)
		revision = r.Header.Revision
		return nil
	})
	return revision
}

// Each stalled watcher stops at a value of its own, so that they share nothing and memory gets short.
func TestStalledJSONWatchers_KillNothingAndEvictNoSlowReader(t *testing.T) {
	harness.Slow(t)
	const stalled, bytes, longerThanAStall = 200, 1 << 20, 40 * time.Second
	prefix, remove, err := cgroup.Container(256 << 20)
	if errors.Is(err, cgroup.ErrUnavailable) {
		t.Skip(err)
	}
	must(t, err)
	t.Cleanup(func() { must(t, remove()) })
	s := harness.Start(t, harness.Options{Prefix: prefix})
	client := s.Client(t)
	var revisions []int64
	for range stalled {
		revisions = append(revisions, burst(t, client, 1, 1, bytes)...)
	}

	slow := post(t, s, watchMethod, watchRequest(t, revisions[stalled-1]))
	slow.from = bufio.NewReader(trickle{slow.from, time.Now().Add(longerThanAStall)})
	receiver(slow.receiveChunk).next()
	healthy := chunks.watch(t, s, 0)
	for i, revision := range revisions {
		[]transport{chunks, frames}[i%2].watch(t, s, revision)
	}
	expectEach(t, slow.receiveChunk, revisions[stalled-1:], 1, bytes)

	for range 3 {
		revisions = []int64{putAfterShortage(t, client, bytes)}
		expectEach(t, healthy, revisions, 1, bytes)
		expectEach(t, slow.receiveChunk, revisions, 1, bytes)
	}
	if !s.Running() {
		t.Error("the member has ended")
	}
}
