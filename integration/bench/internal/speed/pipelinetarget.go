package speed

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"slices"
	"time"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/pipeline"
	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// pipelineTarget is the floor, or a cluster whose leader gets all calls.
type pipelineTarget struct {
	endpoint, url string
	tls           *tls.Config
	http          *http.Client
	// pids begins with the process that gets the calls.
	pids    []int
	members runner.Cluster
	stop    func()
}

func startPipelineCluster(ctx context.Context, options harness.Options, nodes int) (*pipelineTarget, error) {
	options.Args = []string{runner.LargeQuotaFlag, runner.PprofFlag}
	members, err := runner.StartCluster(options, clustertest.Of(nodes, options.Kind)...)
	if err != nil {
		return nil, err
	}
	first := members[0]
	t := &pipelineTarget{endpoint: first.Endpoint(), url: first.HTTPURL(), tls: first.TLS, http: first.HTTPClient(),
		members: members, stop: members.Close}
	for _, member := range members {
		t.pids = append(t.pids, member.Pid())
	}
	if _, err := members.LeadFromFirst(ctx); err != nil {
		members.Close()
		return nil, err
	}
	return t, nil
}

// measure writes every caller's key, makes so many calls, and returns the figures of pipelineColumns.
func (t *pipelineTarget) measure(
	ctx context.Context, load pipeline.Load, calls int, profiles string,
) (report.Values, error) {
	callers, err := pipeline.DialFull(ctx, t.endpoint, t.tls)
	if err != nil {
		return nil, err
	}
	defer callers.Close()
	before, err := t.counters()
	if err != nil {
		return nil, err
	}
	defer t.members.Profile(profiles, fmt.Sprint(PipelineName, "-", load))()
	began := time.Now()
	took, err := callers.Run(ctx, load, max(calls, 1))
	if err != nil {
		return nil, err
	}
	made, seconds := float64(len(took)), time.Since(began).Seconds()
	after, err := t.counters()
	perCall := func(key string) float64 { return (after[key] - before[key]) / made }
	slices.Sort(took)
	v := report.Values{"rate": made / seconds, "p99": meter.Latencies(took).Quantile(0.99),
		"cpu": perCall("cpu"), "follower": perCall("follower"),
		"allocations": perCall("go_memstats_mallocs_total"), "kB": perCall("go_memstats_alloc_bytes_total") / 1000}
	syncs := perCall("etcd_disk_wal_fsync_duration_seconds_count")
	if syncs > 0 && load != pipeline.Get {
		v["batch"] = 1 / syncs
	}
	return v, err
}

// counters waits for the work behind the last response. It returns the first process's metrics, the microseconds of CPU
// of all processes as "cpu", and the mean of all but the first as "follower".
func (t *pipelineTarget) counters() (report.Values, error) {
	if len(t.members) > 0 {
		time.Sleep(runner.WorkBehind)
	}
	v, err := rpc.Scrape(t.http, t.url)
	if err != nil {
		return nil, err
	}
	for i, pid := range t.pids {
		used, err := meter.CPUTime(pid)
		if err != nil {
			return nil, err
		}
		v["cpu"] += float64(used.Microseconds())
		if i > 0 {
			v["follower"] += float64(used.Microseconds()) / float64(len(t.pids)-1)
		}
	}
	return v, nil
}
