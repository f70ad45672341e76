package largedb

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/harness"
)

// The snapshot scenario: a learner joins a member that holds 1 GB.
const (
	snapshotName = "snapshot"
	snapshotKeys = 100_000
	// snapshotPuts exceeds the default --snapshot-count and --snapshot-catchup-entries, so that the learner cannot catch
	// up from the raft log. It is not scaled.
	snapshotPuts       = 11_000
	snapshotHeapTarget = 100 // MB
	heapInterval       = 100 * time.Millisecond
)

// SnapshotScenario measures the transfer of a snapshot to a new member.
func SnapshotScenario() runner.Scenario {
	return runner.Scenario{
		Name: snapshotName, Title: "1 GB sent to a new member", NeedsPprof: true,
		Headlines: []string{"saved"},
		Figures: []report.Figure{
			{Key: "size", Title: "database size, MB", Better: report.Neither},
			{Key: "heap", Title: "sender's heap before, MB"},
			{Key: "extra", Title: "sender's peak extra heap, MB", Digits: 1, Target: report.AtMost("extra", snapshotHeapTarget)},
			{Key: "cpu", Title: "sender's CPU, s", Digits: 2},
			{Key: "saved", Title: "until the new member has saved the snapshot, s", Digits: 2},
			{Key: "time", Title: "until the new member serves, s", Digits: 2},
			{Key: "receiver", Title: "new member's peak anonymous memory, MiB"},
			runner.MappedFigure("receiver"),
			runner.FailedFigure,
		},
		Play: playSnapshot,
	}
}

func playSnapshot(t *runner.Trial) error {
	keys := t.Count(snapshotKeys, 100)
	key := func(i int) string { return string(runner.BulkKey(i)) }
	if err := runner.LoadKeys(t, keys, key, make([]byte, runner.BulkValueBytes), nil); err != nil {
		return err
	}
	if err := runner.LoadRevisions(t, snapshotPuts, func(int) string { return "filler" }, nil); err != nil {
		return err
	}
	t.Note("%d keys loaded", keys)
	if err := t.Sleep(runner.BaselineTime); err != nil {
		return err
	}
	learner, err := harness.NewServer(harness.Options{Kind: t.Server.Kind, Dir: t.Server.Dir + "-learner"})
	if err != nil {
		return err
	}
	defer learner.Close()
	if err := addLearner(t, learner); err != nil {
		return err
	}
	// On an idle cluster, an etcd learner can fail to publish itself indefinitely, with "too many requests".
	puts, err := runner.PutProbe(t, runner.Pace{Clients: 1, PerSecond: 10}, "probe/", runner.ProbeValueBytes)
	if err != nil {
		return err
	}
	defer puts.Stop(t)
	defer t.Profile(snapshotName)()
	if err := measureJoin(t, learner); err != nil {
		return err
	}
	return checkJoin(t, learner, keys)
}

// addLearner records the database size and adds the learner to the membership, without starting it.
func addLearner(t *runner.Trial, learner *harness.Server, args ...string) error {
	learner.SetArgs(append(args, "--name=learner", "--initial-cluster-state=existing",
		"--initial-cluster=default="+t.Server.PeerURL+",learner="+learner.PeerURL)...)
	request := &pb.MemberAddRequest{PeerURLs: []string{learner.PeerURL}, IsLearner: true}
	return errors.Join(t.SetSize("size"), t.WithConn(func(conn *grpc.ClientConn) error {
		_, err := pb.NewClusterClient(conn).MemberAdd(t.Ctx, request)
		return err
	}))
}

// measureJoin starts the learner and measures the sender until the learner serves.
func measureJoin(t *runner.Trial, learner *harness.Server) error {
	// Garbage from loading would hide growth if it were collected during the transfer. A sync.Pool takes two collections.
	for range 2 {
		if _, err := rpc.Fetch(t.Ctx, http.DefaultClient, t.Server.URL+"/debug/pprof/heap?gc=1"); err != nil {
			return err
		}
	}
	base, err := allocatedHeap(t)
	if err != nil {
		return err
	}
	cpu := t.StartCPU()
	begin := time.Now()
	if err := learner.Launch(); err != nil {
		return err
	}
	memory := meter.WatchMemory(learner.Pid())
	defer memory.Stop()
	ready := make(chan error, 1)
	var saved time.Duration
	go func() {
		if !learner.Log().Wait(t.Ctx, "received and saved database snapshot") {
			ready <- fmt.Errorf("the new member received no snapshot; its log ends with:\n%s", learner.Log().Ending())
			return
		}
		saved = time.Since(begin)
		ready <- runner.AwaitReady(t.Ctx, learner)
	}()
	peak := base
	for serving := false; !serving; {
		select {
		case err := <-ready:
			if err != nil {
				return err
			}
			serving = true
			t.Set("saved", saved.Seconds())
			t.Set("time", time.Since(begin).Seconds())
		case <-time.After(heapInterval):
		}
		heap, err := allocatedHeap(t)
		if err != nil {
			return err
		}
		peak = max(peak, heap)
	}
	used, err := cpu()
	t.Set("heap", base)
	t.Set("extra", peak-base)
	t.Set("cpu", used.Seconds())
	receiver, errMemory := memory.Peak()
	t.SetMemory("receiver", receiver)
	return errors.Join(err, errMemory)
}

// checkJoin verifies that the learner has all keys.
func checkJoin(t *runner.Trial, learner *harness.Server, keys int) error {
	conn, err := learner.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	r, err := pb.NewKVClient(conn).Range(t.Ctx, &pb.RangeRequest{
		Key: []byte(runner.BulkPrefix), RangeEnd: []byte(runner.BulkEnd), CountOnly: true, Serializable: true,
	})
	if err != nil {
		return err
	}
	if r.Count != int64(keys) {
		return fmt.Errorf("the new member has %d of %d keys", r.Count, keys)
	}
	return nil
}

// allocatedHeap returns the server's heap in MB, including uncollected garbage. It reads /debug/vars because serving
// /metrics allocates much more.
func allocatedHeap(t *runner.Trial) (float64, error) {
	page, err := rpc.Fetch(t.Ctx, http.DefaultClient, t.Server.URL+"/debug/vars")
	if err != nil {
		return 0, err
	}
	var vars struct{ Memstats struct{ HeapAlloc float64 } }
	if err := json.Unmarshal(page, &vars); err != nil {
		return 0, err
	}
	if vars.Memstats.HeapAlloc == 0 {
		return 0, fmt.Errorf("no memstats in /debug/vars: %.200s", page)
	}
	return vars.Memstats.HeapAlloc / meter.Megabyte, nil
}
