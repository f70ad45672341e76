//go:build long

package floods

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/bench/internal/runner"
	"troupe/integration/harness"
	"troupe/integration/harness/cgroup"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// The loaded keys exceed the value cache, and the large values fill the raft log and the stalled watches' rings.
// They are written beforehand, so that each list has its full 127 MB on a slow machine too.
func TestFloods_AllAtOnceFitASmallContainer(t *testing.T) {
	const containerBytes, length = 256 << 20, 30 * time.Second
	server := startInCgroup(t, containerBytes)
	ctx := harness.Context(t, 5*time.Minute)
	must(t, runner.LoadKeys(&runner.Trial{Ctx: ctx, Server: server}, floodKeys, floodKey,
		make([]byte, floodValueBytes), nil))
	for range 4 {
		openStalledWatch(ctx, t, server)
	}
	var orders []greedyOrder
	for i, load := range floodLoads() {
		if slices.Contains([]string{"puts", "large-puts", "gets", "lists", "grants"}, load.name) {
			orders = append(orders, greedyOrder{Load: load.name, Callers: load.callers, Keys: floodKeys,
				Endpoint: server.Endpoint(), From: fmt.Sprint("127.0.0.", i+1), Connections: 1})
		}
	}
	large := orders[slices.IndexFunc(orders, func(o greedyOrder) bool { return o.Load == "large-puts" })]
	must(t, runner.LoadKeys(&runner.Trial{Ctx: ctx, Server: server}, large.Callers,
		func(i int) string { return string(large.ownKey(i)) }, make([]byte, greedyLargeSize), nil))
	greedy, err := startGreedy(ctx, orders)
	must(t, err)
	defer greedy.end()
	_, err = greedy.poll()
	must(t, err)
	peak := 0
	for end := time.Now().Add(length); time.Now().Before(end) && server.Running(); time.Sleep(20 * time.Millisecond) {
		peak = max(peak, anonymousBytes(server))
	}
	reports, err := greedy.poll()
	must(t, err)
	t.Logf("peak anonymous memory: %d MiB", peak>>20)
	for i, r := range reports {
		t.Logf("%s: %d served, %d failed %s", orders[i].Load, r.Calls, r.Failed, r.FirstFailure)
	}
	if !server.Running() {
		t.Fatal("the member was killed")
	}
	_, err = server.Client(t).Put(ctx, "modest", "v")
	must(t, err)
}

func startInCgroup(t *testing.T, bytes int) *harness.Server {
	group, err := cgroup.New("memory")
	if errors.Is(err, cgroup.ErrUnavailable) {
		t.Skip(err)
	}
	must(t, err)
	t.Cleanup(func() { must(t, cgroup.Remove(group)) })
	prefix, err := cgroup.Limit(group, "m1", "memory.limit_in_bytes", "memory.max", bytes)
	must(t, err)
	return harness.Start(t, harness.Options{Prefix: prefix, Args: []string{runner.LargeQuotaFlag}})
}

func openStalledWatch(ctx context.Context, t *testing.T, server *harness.Server) {
	stream, err := pb.NewWatchClient(server.Conn(t)).Watch(ctx)
	must(t, err)
	must(t, stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
		CreateRequest: &pb.WatchCreateRequest{Key: []byte(allKeys), RangeEnd: []byte(allKeys)}}}))
}

// anonymousBytes is the memory that the kernel cannot take back, or 0 once the process has ended.
func anonymousBytes(server *harness.Server) int {
	var size, resident, files int
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/statm", server.Pid()))
	_, _ = fmt.Sscan(string(text), &size, &resident, &files)
	return (resident - files) * os.Getpagesize()
}
