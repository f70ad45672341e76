package largedb

import (
	"errors"
	"fmt"
	"syscall"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/runner"
)

const (
	uncachedKeys       = 300_000
	uncachedValueBytes = 500
	uncachedPageKeys   = 2000
	// uncachedStride is a prime. It makes the order of the keys unrelated to that of their revisions.
	uncachedStride = 104_729
)

// UncachedScenario measures the work that reads records from the database, and so pays for their checksums.
func UncachedScenario() runner.Scenario {
	return runner.Scenario{
		Name: "uncached", Title: "a start, a list past the value cache and a compaction, with 600,000 versions",
		Headlines: []string{"start", "list", "compaction"}, Play: playUncached,
		Figures: []report.Figure{
			{Key: "start", Title: "start, CPU seconds", Digits: 2},
			{Key: "list", Title: "list, CPU seconds", Digits: 2},
			{Key: "compaction", Title: "compaction, CPU seconds", Digits: 2},
		},
	}
}

func playUncached(t *runner.Trial) error {
	keys := t.Count(uncachedKeys, 1000)
	key := func(i int) string { return string(runner.BulkKey(i * uncachedStride % keys)) }
	for range 2 {
		if err := runner.LoadKeys(t, keys, key, make([]byte, uncachedValueBytes), nil); err != nil {
			return err
		}
	}
	revision, err := runner.Revision(t)
	if err != nil {
		return err
	}
	if err := errors.Join(runner.StopServer(t, syscall.SIGTERM), t.Server.Run()); err != nil {
		return err
	}
	if err := runner.AwaitReady(t.Ctx, t.Server); err != nil {
		return err
	}
	start, err := meter.CPUTime(t.Server.Pid())
	if err != nil {
		return err
	}
	t.Set("start", start.Seconds())
	list := func(kv pb.KVClient) error { return listAll(t, kv, keys, uncachedPageKeys) }
	if err := measureCPU(t, "list", list); err != nil {
		return err
	}
	return measureCPU(t, "compaction", func(kv pb.KVClient) error {
		_, err := kv.Compact(t.Ctx, &pb.CompactionRequest{Revision: revision, Physical: true})
		return err
	})
}

func measureCPU(t *runner.Trial, name string, work func(pb.KVClient) error) error {
	used := t.StartCPU()
	if err := t.WithConn(func(conn *grpc.ClientConn) error { return work(pb.NewKVClient(conn)) }); err != nil {
		return err
	}
	cpu, err := used()
	t.Set(name, cpu.Seconds())
	return err
}

func listAll(t *runner.Trial, kv pb.KVClient, keys, pageKeys int) error {
	for first := 0; first < keys; first += pageKeys {
		end := min(first+pageKeys, keys)
		page, err := kv.Range(t.Ctx, &pb.RangeRequest{Key: runner.BulkKey(first), RangeEnd: runner.BulkKey(end)})
		if err != nil {
			return err
		}
		if len(page.Kvs) != end-first {
			return fmt.Errorf("a page has %d keys instead of %d", len(page.Kvs), end-first)
		}
	}
	return nil
}
