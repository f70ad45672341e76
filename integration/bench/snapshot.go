package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/harness"
)

// The snapshot scenario: a learner joins a member that holds 1 GB.
const (
	snapshotName       = "snapshot"
	snapshotKeys       = 100_000
	snapshotValueBytes = 10_000
	// snapshotPuts exceeds the default --snapshot-count and --snapshot-catchup-entries, so that the learner cannot catch
	// up from the raft log. It is not scaled.
	snapshotPuts       = 11_000
	snapshotHeapTarget = 100 // MB
	heapInterval       = 100 * time.Millisecond
	megabyte           = 1e6
)

func snapshotScenario() scenario {
	return scenario{
		letter: snapshotName, title: "1 GB sent to a new member", needsPprof: true,
		figures: []figure{
			{key: "size", title: "database size, MB", better: neither},
			{key: "heap", title: "sender's heap before, MB"},
			{key: "extra", title: "sender's peak extra heap, MB", digits: 1, target: atMost("extra", snapshotHeapTarget)},
			{key: "cpu", title: "sender's CPU, s", digits: 2},
			{key: "saved", title: "until the new member has saved the snapshot, s", digits: 2},
			{key: "time", title: "until the new member serves, s", digits: 2},
			{key: "receiver", title: "new member's peak RSS, MiB"},
			failedFigure,
		},
		play: playSnapshot,
	}
}

func playSnapshot(t *trial) error {
	keys := t.count(snapshotKeys, 100)
	key := func(i int) string { return string(bulkKey(i)) }
	if err := loadKeys(t, keys, key, make([]byte, snapshotValueBytes), nil); err != nil {
		return err
	}
	if err := loadRevisions(t, snapshotPuts, func(int) string { return "filler" }, nil); err != nil {
		return err
	}
	t.note("%d keys loaded", keys)
	if err := t.rest(calm); err != nil {
		return err
	}
	learner, err := harness.NewServer(harness.Options{Kind: t.server.Kind, Dir: t.server.Dir + "-learner"})
	if err != nil {
		return err
	}
	defer learner.Close()
	if err := addLearner(t, learner); err != nil {
		return err
	}
	// On an idle cluster, an etcd learner can fail to publish itself indefinitely, with "too many requests".
	puts, err := putProbe(t, pace{clients: 1, perSecond: 10}, "probe/", probeValueBytes)
	if err != nil {
		return err
	}
	defer puts.stop(t)
	defer t.profile(snapshotName)()
	if err := measureJoin(t, learner); err != nil {
		return err
	}
	peak, err := peakMemory(learner.Pid())
	if err != nil {
		return err
	}
	t.set("receiver", peak)
	return checkJoin(t, learner, keys)
}

// addLearner records the database size and adds the learner to the membership, without starting it.
func addLearner(t *trial, learner *harness.Server, args ...string) error {
	learner.SetArgs(append(args, "--name=learner", "--initial-cluster-state=existing",
		"--initial-cluster=default="+t.server.PeerURL+",learner="+learner.PeerURL)...)
	request := &pb.MemberAddRequest{PeerURLs: []string{learner.PeerURL}, IsLearner: true}
	return errors.Join(t.setSize("size"), t.withConn(func(conn *grpc.ClientConn) error {
		_, err := pb.NewClusterClient(conn).MemberAdd(t.ctx, request)
		return err
	}))
}

// measureJoin starts the learner and measures the sender until the learner serves.
func measureJoin(t *trial, learner *harness.Server) error {
	// Garbage from loading would hide growth if it were collected during the transfer. A sync.Pool takes two collections.
	for range 2 {
		if _, err := fetch(t.ctx, http.DefaultClient, t.server.URL+"/debug/pprof/heap?gc=1"); err != nil {
			return err
		}
	}
	base, err := allocatedHeap(t)
	if err != nil {
		return err
	}
	cpu := t.startCPU()
	begin := time.Now()
	if err := learner.Launch(); err != nil {
		return err
	}
	ready := make(chan error, 1)
	var saved time.Duration
	go func() {
		if !learner.Log().Wait(t.ctx, "received and saved database snapshot") {
			ready <- fmt.Errorf("the new member received no snapshot; its log ends with:\n%s", learner.Log().Ending())
			return
		}
		saved = time.Since(begin)
		ready <- awaitReady(t.ctx, learner)
	}()
	peak := base
	for serving := false; !serving; {
		select {
		case err := <-ready:
			if err != nil {
				return err
			}
			serving = true
			t.set("saved", saved.Seconds())
			t.set("time", time.Since(begin).Seconds())
		case <-time.After(heapInterval):
		}
		heap, err := allocatedHeap(t)
		if err != nil {
			return err
		}
		peak = max(peak, heap)
	}
	used, err := cpu()
	t.set("heap", base)
	t.set("extra", peak-base)
	t.set("cpu", used.Seconds())
	return err
}

// checkJoin verifies that the learner has all keys.
func checkJoin(t *trial, learner *harness.Server, keys int) error {
	conn, err := learner.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	r, err := pb.NewKVClient(conn).Range(t.ctx, &pb.RangeRequest{
		Key: []byte(bulkPrefix), RangeEnd: []byte(bulkEnd), CountOnly: true, Serializable: true,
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
func allocatedHeap(t *trial) (float64, error) {
	page, err := fetch(t.ctx, http.DefaultClient, t.server.URL+"/debug/vars")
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
	return vars.Memstats.HeapAlloc / megabyte, nil
}

func fetch(ctx context.Context, client *http.Client, url string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s", url, response.Status)
	}
	return io.ReadAll(response.Body)
}
