//go:build slow

package packing

import (
	"bufio"
	"errors"
	"io"
	"testing"
	"time"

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
		revisions = burst(t, client, 1, 1, bytes)
		expectEach(t, healthy, revisions, 1, bytes)
		expectEach(t, slow.receiveChunk, revisions, 1, bytes)
	}
	if !s.Running() {
		t.Error("the member has ended")
	}
}
