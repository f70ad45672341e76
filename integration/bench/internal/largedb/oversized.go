package largedb

import (
	"errors"
	"fmt"
	"path/filepath"
	"syscall"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/harness"
	"troupe/integration/harness/cgroup"
)

const (
	// OversizedName selects OversizedScenario.
	OversizedName = "oversized"

	oversizedLimitBytes = 256 << 20
	// oversizedKeys make 1 GiB if one in oversizedRewritten has a second version.
	oversizedKeys      = 92_000
	oversizedRewritten = 8
	oversizedPageKeys  = 500
	// snapshotPuts exceeds the default --snapshot-count. It is not scaled.
	snapshotPuts = 11_000
)

// OversizedScenario measures a member whose database is four times its memory limit.
func OversizedScenario() runner.Scenario {
	return runner.Scenario{
		Name: OversizedName, Title: "a database of 1 GiB in a cgroup of 256 MiB", Play: playOversized,
		Headlines: []string{"size", "start", "list", "compaction", "hash", runner.PeakKey},
		Figures: []report.Figure{
			{Key: "size", Title: "database size, MB", Better: report.Neither},
			{Key: "start", Title: "start, s", Digits: 2},
			{Key: "list", Title: "paged list of all keys, s", Digits: 2},
			{Key: "compaction", Title: "physical compaction, s", Digits: 2},
			{Key: "hash", Title: "HashKV, s", Digits: 2},
			runner.PeakFigure, runner.PeakMappedFigure,
		},
	}
}

func playOversized(t *runner.Trial) (err error) {
	prefix, removeContainer, err := cgroup.Container(oversizedLimitBytes)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, removeContainer()) }()
	keys := t.Count(oversizedKeys, 100)
	compactTo, err := loadOversized(t, keys)
	if err != nil {
		return err
	}
	if err := runner.StopServer(t, syscall.SIGTERM); err != nil {
		return err
	}
	// Cached pages are charged to the cgroup that wrote them, so the member could use them beyond its limit.
	if err := evict(databasePath(t)); err != nil {
		return err
	}
	limited := *t
	limited.Server, err = harness.NewServer(harness.Options{
		Kind: t.Server.Kind, Dir: t.Server.Dir, Prefix: prefix, Args: []string{runner.PprofFlag},
	})
	if err != nil {
		return err
	}
	defer limited.Server.Close()
	if err := limited.Server.Launch(); err != nil {
		return err
	}
	err = limited.Measured(func() error {
		return limited.WithConn(func(conn *grpc.ClientConn) error { return timeOversized(&limited, conn, keys, compactTo) })
	})
	if !limited.Server.Running() {
		return errors.Join(fmt.Errorf("the member died in its cgroup:\n%s", limited.Server.Log().Ending()), err)
	}
	return err
}

func databasePath(t *runner.Trial) string { return filepath.Join(t.Server.Dir, "member", "snap", "db") }

// loadOversized writes the database without a memory limit. It returns the revision of the last large value.
func loadOversized(t *runner.Trial, keys int) (int64, error) {
	if err := runner.LoadBulk(t, keys); err != nil {
		return 0, err
	}
	rewritten := func(i int) string { return string(runner.BulkKey(i * oversizedRewritten)) }
	value := rpc.RandomValue(runner.BulkValueBytes)
	if err := runner.LoadKeys(t, keys/oversizedRewritten, rewritten, value, nil); err != nil {
		return 0, err
	}
	revision, err := runner.Revision(t)
	if err != nil {
		return 0, err
	}
	// These puts cause a raft snapshot, so that the start replays no large values.
	if err := runner.LoadRevisions(t, snapshotPuts, func(int) string { return "filler" }, nil); err != nil {
		return 0, err
	}
	return revision, errors.Join(t.Sleep(runner.WorkBehind), t.SetSize("size"))
}

// timeOversized times each step on a member that has just been launched.
func timeOversized(t *runner.Trial, conn *grpc.ClientConn, keys int, compactTo int64) error {
	kv := pb.NewKVClient(conn)
	for _, step := range []struct {
		name string
		run  func() error
	}{
		{"start", func() error {
			return errors.Join(runner.AwaitReady(t.Ctx, t.Server), runner.CountKeys(t, runner.BulkPrefix, runner.BulkEnd, keys))
		}},
		{"list", func() error { return listAll(t, kv, keys, oversizedPageKeys) }},
		{"compaction", func() error { return rpc.Compact(t.Ctx, kv, compactTo) }},
		{"hash", func() error {
			_, err := pb.NewMaintenanceClient(conn).HashKV(t.Ctx, &pb.HashKVRequest{})
			return err
		}},
	} {
		begin := time.Now()
		if err := step.run(); err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
		t.Set(step.name, time.Since(begin).Seconds())
	}
	return nil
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
