package faults

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/harness"
)

// The failover scenario: the time from the failure of a leader to the next acknowledged write. Each sample uses a new
// cluster of three with default settings, because a member limits how often it takes the fast path.
const (
	failoverName   = "failover"
	failoverTarget = 200 // ms
	// timerNoise allows for chance when two means of randomized election timeouts are compared.
	timerNoise = 1.1
	// clustersAtOnce idle clusters run side by side, and their leaders fail failureSpacing apart. The spacing is not a
	// multiple of the heartbeat interval, so the failures fall on all parts of it.
	clustersAtOnce = 10
	failureSpacing = 410 * time.Millisecond
	putInterval    = 10 * time.Millisecond
	failoverLimit  = 30 * time.Second
)

// failure is one way to lose a leader.
type failure struct {
	key, title string
	signal     syscall.Signal
	samples    int
	// mixed lists the members of a mixed cluster, the leader first. etcd's column then repeats its killed leaders.
	mixed []harness.Kind
}

const killKey = "kill"

var failures = []failure{
	{killKey, "SIGKILL", syscall.SIGKILL, 30, nil},
	{"stop", "SIGSTOP", syscall.SIGSTOP, 20, nil},
	{"etcd-leader", "SIGKILL, mixed: etcd leads", syscall.SIGKILL, 20,
		[]harness.Kind{harness.Etcd, harness.Troupe, harness.Troupe}},
	{"etcd-follower", "SIGKILL, mixed: one etcd follows", syscall.SIGKILL, 20,
		[]harness.Kind{harness.Troupe, harness.Troupe, harness.Etcd}},
}

// FailoverScenario measures the time from the failure of a leader to the next write.
func FailoverScenario() runner.Scenario {
	s := runner.Scenario{Name: failoverName, Play: playFailover, Title: fmt.Sprintf(
		"from leader failure to the next write; a put starts every %v, on the two followers in turn", putInterval)}
	s.Headlines = []string{killKey + "-p90", "stop-p90", "etcd-leader-p90"}
	for _, f := range failures {
		var p90 report.Target
		if f.key == killKey {
			p90 = report.AtMost(f.key+"-p90", failoverTarget)
		}
		s.Figures = append(s.Figures,
			report.Figure{Key: f.key, Title: f.title + ", samples", Better: report.Neither},
			report.Figure{Key: f.key + "-mean", Title: f.title + ", mean, ms",
				Target: report.ShareOfEtcd(f.key+"-mean", timerNoise)},
			report.Figure{Key: f.key + "-p50", Title: f.title + ", p50, ms"},
			report.Figure{Key: f.key + "-p90", Title: f.title + ", p90, ms", Target: p90},
			report.Figure{Key: f.key + "-max", Title: f.title + ", max, ms"},
		)
	}
	return s
}

func playFailover(t *runner.Trial) error {
	t.Server.Close() // only its kind and directory are needed
	measured := map[string]meter.Latencies{}
	for _, f := range failures {
		var all meter.Latencies
		kinds := f.mixed
		if kinds == nil {
			kinds = slices.Repeat([]harness.Kind{t.Server.Kind}, 3)
		} else if t.Server.Kind != harness.Troupe {
			all = measured[killKey]
		}
		for want := t.Count(f.samples, 1); len(all) < want; {
			more, err := failLeaders(t, kinds, f.signal, min(clustersAtOnce, want-len(all)))
			if err != nil {
				return fmt.Errorf("%s: %w", f.title, err)
			}
			all = all.With(more)
		}
		measured[f.key] = all
		t.Note("%s: %v", f.title, all)
		var sum time.Duration
		for _, took := range all {
			sum += took
		}
		t.Set(f.key, float64(len(all)))
		t.Set(f.key+"-mean", float64(sum.Milliseconds())/float64(len(all)))
		t.Set(f.key+"-p50", all.Quantile(0.5))
		t.Set(f.key+"-p90", all.Quantile(0.9))
		t.Set(f.key+"-max", all.Quantile(1))
	}
	return nil
}

// failLeaders takes one sample from each of n new clusters. No cluster starts or is removed during a measurement.
func failLeaders(t *runner.Trial, kinds []harness.Kind, signal syscall.Signal, n int) ([]time.Duration, error) {
	dir, err := os.MkdirTemp(filepath.Dir(t.Server.Dir), failoverName)
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	clusters, took, errs := make([]runner.Cluster, n), make([]time.Duration, n), make([]error, n)
	var group sync.WaitGroup
	for i := range clusters {
		defer func() { clusters[i].Close() }()
		group.Go(func() {
			clusters[i], errs[i] = runner.StartCluster(harness.Options{Dir: filepath.Join(dir, fmt.Sprint(i))}, kinds...)
			if errs[i] == nil {
				_, errs[i] = clusters[i].LeadFromFirst(t.Ctx)
			}
		})
	}
	group.Wait()
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	for i := range clusters {
		time.Sleep(failureSpacing)
		group.Go(func() { took[i], errs[i] = failLeader(t.Ctx, clusters[i], signal) })
	}
	group.Wait()
	return took, errors.Join(errs...)
}

// failLeader signals the leader and returns the time until a put is acknowledged in a later term. Puts do not wait for
// each other, so neither a client timeout nor a put that was lost with the leader affects the result.
func failLeader(ctx context.Context, c runner.Cluster, signal syscall.Signal) (time.Duration, error) {
	conns, term, err := c.Connect(ctx)
	if err != nil {
		return 0, err
	}
	defer conns.Close()
	ctx, cancel := context.WithTimeout(ctx, failoverLimit)
	defer cancel()
	ticker := time.NewTicker(putInterval)
	defer ticker.Stop()
	followers, written, began := conns[1:], make(chan time.Duration), time.Now()
	c[0].Signal(signal)
	for i := 0; ; i++ {
		go func() {
			r, err := pb.NewKVClient(followers[i%len(followers)]).Put(ctx, &pb.PutRequest{Key: []byte(failoverName)})
			if err == nil && r.Header.RaftTerm > term {
				select {
				case written <- time.Since(began):
				case <-ctx.Done():
				}
			}
		}()
		select {
		case took := <-written:
			return took.Round(time.Millisecond), nil
		case <-ctx.Done():
			return 0, fmt.Errorf("no write succeeded: %w", ctx.Err())
		case <-ticker.C:
		}
	}
}
