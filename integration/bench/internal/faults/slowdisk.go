package faults

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// The slow-disk scenario: what clients see while every sync of some members takes longer. The load is light and the
// members mostly wait, so each row has a cluster of its own and all run at once.
const (
	slowDiskName = "slow-disk"
	// slowSeconds is how long the disks are slow.
	slowSeconds = 60
	// slowSecondsMin leaves enough time for a snapshot at any scale.
	slowSecondsMin = 50
	// slowInterval separates the starts of two puts, and of two gets. Neither waits for the one before.
	slowInterval = 230 * time.Millisecond
	slowLeases   = 6
	slowLeaseTTL = 10
	// A snapshot has syncs of its own, so each cluster begins entriesToSnapshot short of one. A lower count than the
	// default only makes it quicker to get there.
	snapshotCount     = 500
	entriesToSnapshot = 50
)

var slowColumns = []struct{ key, title string }{
	{"failed", "failed requests"}, {"elections", "elections"}, {"leases", "lost leases"},
	{"put", "put p99, ms"}, {"get", "get p99, ms"},
}

// slowRow is one placement of slow disks. The first member leads.
type slowRow struct {
	members int
	where   string
	slow    []int
	delay   time.Duration
}

func (r slowRow) key(column string) string {
	return fmt.Sprintf("%d/%s/%v/%s", r.members, r.where, r.delay, column)
}

func slowRows() (rows []slowRow) {
	for _, r := range []slowRow{
		{members: 1, where: "all", slow: []int{0}}, {members: 3, where: "all", slow: []int{0, 1, 2}},
		{members: 3, where: "leader", slow: []int{0}}, {members: 3, where: "one follower", slow: []int{1}},
	} {
		for _, millis := range []time.Duration{100, 600, 1200, 3000} {
			r.delay = millis * time.Millisecond
			rows = append(rows, r)
		}
	}
	return rows
}

// SlowDiskScenario counts failures and elections while syncs are slow.
func SlowDiskScenario() runner.Scenario {
	s := runner.Scenario{Name: slowDiskName, Title: "slow syncs on all members, on the leader or on one follower",
		Play: playSlowDisks, Table: slowDiskTable}
	for _, r := range slowRows() {
		for _, c := range slowColumns {
			s.Figures = append(s.Figures, report.Figure{Key: r.key(c.key)})
		}
	}
	return s
}

func slowDiskTable(p runner.Plan, troupe, reference report.Values, brief bool) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d CPUs, %s, %s/%s; scale %g, rounds: %d. Each cell is troupe / %s.\n\n| members | slow | sync |",
		runtime.NumCPU(), runtime.Version(), runtime.GOOS, runtime.GOARCH, p.Scale, p.Rounds, p.Reference)
	for _, c := range slowColumns {
		fmt.Fprintf(&b, " %s |", c.title)
	}
	fmt.Fprintf(&b, "\n|%s\n", strings.Repeat("---|", 3+len(slowColumns)))
	for _, r := range slowRows() {
		worse := false
		for _, c := range slowColumns {
			worse = worse || report.Lower.Loses(troupe[r.key(c.key)], reference[r.key(c.key)])
		}
		if brief && r.delay < time.Second && !worse {
			continue
		}
		fmt.Fprintf(&b, "| %d | %s | %g s |", r.members, r.where, r.delay.Seconds())
		for _, c := range slowColumns {
			fmt.Fprintf(&b, " %s |", report.Figure{}.Pair(r.key(c.key), troupe, reference))
		}
		b.WriteString("\n")
	}
	return b.String()
}

func playSlowDisks(t *runner.Trial) error {
	t.Server.Close() // only its kind and directory are needed
	rows := slowRows()
	clusters, loads := make([]runner.Cluster, len(rows)), make([]slowLoad, len(rows))
	defer func() { slices.Concat(clusters...).Close() }()
	length := time.Duration(t.Count(slowSeconds, slowSecondsMin)) * time.Second
	var starts errgroup.Group
	starts.SetLimit(clustersAtOnce)
	for i, r := range rows {
		starts.Go(func() (err error) {
			options := harness.Options{Dir: filepath.Join(filepath.Dir(t.Server.Dir), fmt.Sprint(i)), SlowDisk: true,
				Args: []string{fmt.Sprint("--snapshot-count=", snapshotCount)}}
			clusters[i], err = runner.StartCluster(options, clustertest.Of(r.members, t.Server.Kind)...)
			if err != nil {
				return err
			}
			if _, err := clusters[i].LeadFromFirst(t.Ctx); err != nil {
				return err
			}
			return approachSnapshot(&runner.Trial{Ctx: t.Ctx, Server: clusters[i][0]})
		})
	}
	if err := starts.Wait(); err != nil {
		return err
	}
	var group sync.WaitGroup
	errs := make([]error, len(rows))
	for i, r := range rows {
		group.Go(func() { errs[i] = loads[i].run(t.Ctx, clusters[i], r, length) })
	}
	group.Wait()
	for i, r := range rows {
		l := &loads[i]
		failed := 0
		for text, n := range l.failures {
			failed += n
			t.Note("%s: %d times %s", r.key("failed"), n, text)
		}
		slices.Sort(l.puts)
		slices.Sort(l.gets)
		t.Set(r.key("failed"), float64(failed))
		t.Set(r.key("elections"), float64(l.elections))
		t.Set(r.key("leases"), float64(l.lostLeases))
		t.Set(r.key("put"), l.puts.Quantile(0.99))
		t.Set(r.key("get"), l.gets.Quantile(0.99))
	}
	return errors.Join(errs...)
}

// approachSnapshot writes until the log is entriesToSnapshot short of its first snapshot.
func approachSnapshot(t *runner.Trial) error {
	return t.WithConn(func(conn *grpc.ClientConn) error {
		status, err := pb.NewMaintenanceClient(conn).Status(t.Ctx, &pb.StatusRequest{})
		if err != nil {
			return err
		}
		puts := snapshotCount - entriesToSnapshot - int(status.RaftIndex)
		return runner.LoadRevisions(t, puts, func(int) string { return "filler" }, nil)
	})
}

// slowLoad is one row's client, which knows all endpoints, and what it saw.
type slowLoad struct {
	elections  uint64
	lostLeases int64

	mu         sync.Mutex
	puts, gets meter.Latencies // of failed requests too
	failures   map[string]int
}

func (l *slowLoad) run(ctx context.Context, c runner.Cluster, row slowRow, length time.Duration) error {
	term, err := c.LeadFromFirst(ctx)
	if err != nil {
		return err
	}
	endpoints := strings.Split(c.Endpoints(), ",")
	client, err := clientv3.New(clientv3.Config{Endpoints: endpoints, Logger: zap.NewNop()})
	if err != nil {
		return err
	}
	defer client.Close()
	if err := keepLeases(ctx, client); err != nil {
		return err
	}
	l.failures = map[string]int{}
	stopWatches := l.watch(ctx, client, row.members)
	for _, i := range row.slow {
		c[i].SetSyncDelay(row.delay)
	}
	var calls sync.WaitGroup
	ticks := time.Tick(slowInterval)
	for end := time.Now().Add(length); time.Now().Before(end) && ctx.Err() == nil; <-ticks {
		calls.Go(func() { l.call(ctx, client, clientv3.OpPut("key", "value"), &l.puts) })
		time.Sleep(slowInterval / 2)
		calls.Go(func() { l.call(ctx, client, clientv3.OpGet("key"), &l.gets) })
	}
	errSnapshot := requireSnapshot(c[row.slow[0]])
	calls.Wait()
	stopWatches()
	for _, i := range row.slow {
		c[i].SetSyncDelay(0)
	}
	leased, err := client.Get(ctx, "leased/", clientv3.WithPrefix(), clientv3.WithCountOnly())
	if err != nil {
		return err
	}
	l.elections, l.lostLeases = leased.Header.RaftTerm-term, slowLeases-leased.Count
	return errSnapshot
}

// requireSnapshot keeps troupe's figures from looking good only because the run has not reached a snapshot. etcd may
// fail too many puts to get there.
func requireSnapshot(member *harness.Server) error {
	files, err := filepath.Glob(filepath.Join(member.Dir, "member", "snap", "*.snap"))
	if err == nil && len(files) == 0 && member.Kind != harness.Etcd {
		return fmt.Errorf("the member in %s has saved no snapshot during the load", member.Dir)
	}
	return err
}

// keepLeases attaches a key to each lease. Each has its own keepalive stream, so that they spread over the members.
func keepLeases(ctx context.Context, client *clientv3.Client) error {
	for i := range slowLeases {
		lease, err := client.Grant(ctx, slowLeaseTTL)
		if err != nil {
			return err
		}
		if _, err := client.Put(ctx, fmt.Sprint("leased/", i), "", clientv3.WithLease(lease.ID)); err != nil {
			return err
		}
		lessor := clientv3.NewLease(client)
		context.AfterFunc(client.Ctx(), func() { _ = lessor.Close() })
		if _, err := lessor.KeepAlive(ctx, lease.ID); err != nil {
			return err
		}
	}
	return nil
}

// watch opens watches that require a leader, as those of Kubernetes do. One that ends early is a failed request.
func (l *slowLoad) watch(ctx context.Context, client *clientv3.Client, streams int) (stop func()) {
	ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(ctx))
	var group sync.WaitGroup
	for range streams {
		watcher := clientv3.NewWatcher(client)
		events := watcher.Watch(ctx, "key")
		group.Go(func() {
			defer func() { _ = watcher.Close() }()
			var last error
			for response := range events {
				last = response.Err()
			}
			l.mu.Lock()
			defer l.mu.Unlock()
			if ctx.Err() == nil {
				l.failures[fmt.Sprint("the watch ended: ", last)]++
			}
		})
	}
	return func() { cancel(); group.Wait() }
}

func (l *slowLoad) call(ctx context.Context, client *clientv3.Client, op clientv3.Op, into *meter.Latencies) {
	ctx, cancel := context.WithTimeout(ctx, rpc.CallLimit)
	defer cancel()
	began := time.Now()
	_, err := client.Do(ctx, op)
	took := time.Since(began)
	l.mu.Lock()
	defer l.mu.Unlock()
	*into = append(*into, took)
	if err != nil {
		l.failures[err.Error()]++
	}
}
