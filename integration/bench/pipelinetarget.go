package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"troupe/integration/bench/internal/pipeline"
	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// kube-apiserver, too, keeps many calls in flight on few connections.
const pipelineConnections, pipelineCallers = 6, 256

// pipelineTarget is the floor, or a cluster whose leader gets all calls.
type pipelineTarget struct {
	endpoint, url string
	tls           *tls.Config
	http          *http.Client
	// pids begins with the process that gets the calls.
	pids    []int
	members cluster
	stop    func()
}

func startPipelineCluster(ctx context.Context, options harness.Options, nodes int) (*pipelineTarget, error) {
	options.Args = []string{capacityQuotaFlag, pprofFlag}
	members, err := startCluster(options, clustertest.Of(nodes, options.Kind)...)
	if err != nil {
		return nil, err
	}
	first := members[0]
	t := &pipelineTarget{endpoint: first.Endpoint(), url: first.URL, tls: first.TLS, http: first.HTTPClient(),
		members: members, stop: members.close}
	for _, member := range members {
		t.pids = append(t.pids, member.Pid())
	}
	if _, err := members.leadFromFirst(ctx); err != nil {
		members.close()
		return nil, err
	}
	return t, nil
}

// measure writes every caller's key, makes so many calls, and returns the figures of pipelineColumns.
func (t *pipelineTarget) measure(ctx context.Context, load pipeline.Load, calls int, profiles string) (values, error) {
	var conns []*pipeline.Conn
	for i := range pipelineConnections {
		conn, err := pipeline.Dial(ctx, t.endpoint, t.tls, fmt.Sprint("/registry/leases/", i), pipelineCallers)
		if err != nil {
			return nil, err
		}
		defer conn.Close()
		conns = append(conns, conn)
	}
	if _, err := runOnEach(ctx, conns, pipeline.Put, 4*pipelineCallers); err != nil {
		return nil, err
	}
	before, err := t.counters()
	if err != nil {
		return nil, err
	}
	defer t.members.profile(profiles, fmt.Sprint(pipelineName, "-", load))()
	began := time.Now()
	took, err := runOnEach(ctx, conns, load, max(calls/len(conns), 1))
	if err != nil {
		return nil, err
	}
	made, seconds := float64(len(took)), time.Since(began).Seconds()
	after, err := t.counters()
	perCall := func(key string) float64 { return (after[key] - before[key]) / made }
	slices.Sort(took)
	v := values{"rate": made / seconds, "p99": took.quantile(0.99), "cpu": perCall("cpu"), "follower": perCall("follower"),
		"allocations": perCall("go_memstats_mallocs_total"), "kB": perCall("go_memstats_alloc_bytes_total") / 1000}
	syncs := perCall("etcd_disk_wal_fsync_duration_seconds_count")
	if syncs > 0 && load != pipeline.Get {
		v["batch"] = 1 / syncs
	}
	return v, err
}

func runOnEach(ctx context.Context, conns []*pipeline.Conn, load pipeline.Load, calls int) (latencies, error) {
	took, errs := make([]latencies, len(conns)), make([]error, len(conns))
	var all sync.WaitGroup
	for i, conn := range conns {
		all.Go(func() { took[i], errs[i] = conn.Run(ctx, load, calls) })
	}
	all.Wait()
	return slices.Concat(took...), errors.Join(errs...)
}

// counters waits for the work behind the last response. It returns the first process's metrics, the microseconds of CPU
// of all processes as "cpu", and the mean of all but the first as "follower".
func (t *pipelineTarget) counters() (values, error) {
	if len(t.members) > 0 {
		time.Sleep(workBehind)
	}
	v, err := scrape(t.http, t.url)
	if err != nil {
		return nil, err
	}
	for i, pid := range t.pids {
		used, err := cpuTime(pid)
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

// scrape returns a server's metrics by name.
func scrape(client *http.Client, url string) (values, error) {
	response, err := client.Get(url + "/metrics")
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	v, lines := values{}, bufio.NewScanner(response.Body)
	for lines.Scan() {
		name, text, _ := strings.Cut(lines.Text(), " ")
		if number, err := strconv.ParseFloat(text, 64); err == nil {
			v[name] = number
		}
	}
	return v, lines.Err()
}
