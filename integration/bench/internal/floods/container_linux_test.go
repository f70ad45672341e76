//go:build long

package floods

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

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

func TestFloods_AllAtOnceFitASmallContainer(t *testing.T) {
	t.Run("plain", func(t *testing.T) { floodSmallContainer(t, false, 0) })
	t.Run("lent", func(t *testing.T) { floodSmallContainer(t, true, 0) })
	t.Run("watched", func(t *testing.T) { floodSmallContainer(t, false, 100) })
}

// The loaded keys exceed the value cache, and the large values fill the raft log and the stalled watches' rings.
// They are written beforehand, so that each list has its full 127 MB on a slow machine too.
func floodSmallContainer(t *testing.T, lent bool, slowSockets int) {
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
				Endpoint: server.Endpoint(), From: fmt.Sprint("127.0.0.", i+1), Connections: 1, ListEnd: runner.BulkPrefix})
		}
	}
	large := orders[slices.IndexFunc(orders, func(o greedyOrder) bool { return o.Load == "large-puts" })]
	must(t, runner.LoadKeys(&runner.Trial{Ctx: ctx, Server: server}, large.Callers,
		func(i int) string { return string(large.ownKey(i)) }, make([]byte, greedyLargeSize), nil))
	greedy, err := startGreedy(ctx, orders)
	must(t, err)
	defer greedy.end()
	if lent {
		watcher := fillCachesAndRings(ctx, t, server)
		defer watcher.log(t)
	}
	startSlowSockets(ctx, t, server, slowSockets)
	t.Logf("anonymous memory before the floods: %d MiB", anonymousBytes(server)>>20)
	_, err = greedy.poll()
	must(t, err)
	peak := 0
	charges := newChargePeaks(server)
	for end := time.Now().Add(length); time.Now().Before(end) && server.Running(); time.Sleep(20 * time.Millisecond) {
		peak = max(peak, anonymousBytes(server))
		charges.sample()
	}
	charges.log(t)
	t.Logf("peak anonymous memory: %d MiB", peak>>20)
	reports, err := greedy.poll()
	must(t, err)
	for i, r := range reports {
		t.Logf("%s: %d served, %d failed %s", orders[i].Load, r.Calls, r.Failed, r.FirstFailure)
	}
	if !server.Running() {
		t.Fatal("the member was killed")
	}
	_, err = server.Client(t).Put(ctx, "modest", "v")
	must(t, err)
}

// fillCachesAndRings makes a member use the memory that it may give to values and events. It writes and reads 80 MB of
// values, while a watcher of them falls behind. With many more, the watcher would lose its backlog and free the rings.
// The values sort after the floods' keys, and are not in their lists.
func fillCachesAndRings(ctx context.Context, t *testing.T, server *harness.Server) *slowWatcher {
	const keys, pageKeys, lentBytesMin = 8000, 100, 60e6
	watcher := startSlowWatcher(ctx, t, server)
	conn, value := server.Conn(t), make([]byte, runner.BulkValueBytes)
	began := time.Now()
	for i := range keys { // one by one, or the hub's queue would overflow, and the watcher read history
		must(t, callUndecoded(ctx, conn, pb.KV_Put_FullMethodName, &pb.PutRequest{Key: runner.BulkKey(i), Value: value}))
		watcher.putTime.Store(int64(time.Since(began)) / int64(i+1))
	}
	for first := 0; first < keys; first += pageKeys {
		page := &pb.RangeRequest{Key: runner.BulkKey(first), RangeEnd: runner.BulkKey(first + pageKeys)}
		must(t, callUndecoded(ctx, conn, pb.KV_Range_FullMethodName, page))
	}
	if err := watcher.ended.Load(); err != nil {
		t.Fatalf("the slow watcher ended before the floods: %v", *err)
	}
	_, metrics := server.Page(t, "/metrics")
	_, gauge, _ := strings.Cut(metrics, "\ntroupe_watch_outbox_bytes ")
	var lent float64
	if _, err := fmt.Sscan(gauge, &lent); err != nil || lent < lentBytesMin {
		t.Fatalf("the rings hold %.0f bytes: %v", lent, err)
	}
	t.Logf("lent to the rings: %.0f MiB", lent/(1<<20))
	return watcher
}

// slowWatcher reads the events of the bulk keys at 500 kB a second, and at most a fifth as fast as they are written.
type slowWatcher struct {
	events, putTime atomic.Int64
	ended           atomic.Pointer[error]
}

func startSlowWatcher(ctx context.Context, t *testing.T, server *harness.Server) *slowWatcher {
	const pausePerEvent = 20 * time.Millisecond
	// A window that grows would move the backlog from the member into this process.
	conn, err := grpc.NewClient("passthrough:///"+server.Endpoint(), grpc.WithTransportCredentials(server.Credentials()),
		grpc.WithStaticStreamWindowSize(64<<10), grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(1<<30)))
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	stream, err := pb.NewWatchClient(conn).Watch(ctx)
	must(t, err)
	must(t, stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
		CreateRequest: &pb.WatchCreateRequest{Key: []byte(runner.BulkPrefix), RangeEnd: []byte(runner.BulkEnd)}}}))
	_, err = stream.Recv()
	must(t, err)
	w := &slowWatcher{}
	go func() {
		for {
			response, err := stream.Recv()
			if response.GetCanceled() {
				err = fmt.Errorf("canceled: %s", response.CancelReason)
			}
			if err != nil {
				w.ended.Store(&err)
				return
			}
			w.events.Add(int64(len(response.Events)))
			time.Sleep(time.Duration(len(response.Events)) * max(pausePerEvent, 5*time.Duration(w.putTime.Load())))
		}
	}()
	return w
}

// log tells how the watcher fared. Floods may end it.
func (w *slowWatcher) log(t *testing.T) {
	t.Logf("the slow watcher read %d events", w.events.Load())
	if err := w.ended.Load(); err != nil {
		t.Logf("the slow watcher ended: %v", *err)
	}
}

func startInCgroup(t *testing.T, bytes int) *harness.Server {
	prefix, remove, err := cgroup.Container(bytes)
	if errors.Is(err, cgroup.ErrUnavailable) {
		t.Skip(err)
	}
	must(t, err)
	t.Cleanup(func() { must(t, remove()) })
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
