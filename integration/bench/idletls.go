package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/connectivity"
)

const (
	idleTLSName        = "idle-tls"
	idleTLSConnections = 10_000
	idleTLSDialers     = 16
	// idleTLSWait is longer than troupe waits before it returns unused memory to the system.
	idleTLSWait = 40 * time.Second
)

func idleTLSScenario() scenario {
	return scenario{
		letter: idleTLSName, title: "10,000 idle gRPC connections with mutual TLS, after one range each",
		needsTLS: true, needsPprof: true,
		figures: []figure{
			{key: "before", title: "RSS before, MiB"},
			{key: "connected", title: "RSS right after connecting, MiB"},
			{key: "idle", title: "RSS after 40 s idle, MiB", target: shareOfEtcd("idle", 1)},
			{key: "each", title: "RSS per idle connection, KiB", digits: 1, target: shareOfEtcd("each", 1)},
			{key: "heap", title: "live heap after a forced collection, MiB"},
			{key: "stacks", title: "goroutine stacks, MiB"},
			{key: "cpu", title: "server CPU per connection, ms", digits: 2},
		},
		play: playIdleTLS,
	}
}

func playIdleTLS(t *trial) error {
	n, pid := t.count(idleTLSConnections, 100), t.server.Pid()
	conns, err := dial(t.server, n) // each connects with its first call
	if err != nil {
		return err
	}
	defer conns.close()
	before, errBefore := residentMemory(pid)
	cpuBefore, errCPU := cpuTime(pid)
	if err := errors.Join(errBefore, errCPU, rangeOnEach(t.ctx, conns)); err != nil {
		return err
	}
	connected, errConnected := residentMemory(pid)
	cpuAfter, errCPU := cpuTime(pid)
	if err := errors.Join(errConnected, errCPU, t.rest(idleTLSWait)); err != nil {
		return err
	}
	idle, errIdle := residentMemory(pid)
	for i, c := range conns {
		if state := c.GetState(); state != connectivity.Ready {
			return fmt.Errorf("connection %d did not stay open: %v", i, state)
		}
	}
	t.set("before", before)
	t.set("connected", connected)
	t.set("idle", idle)
	t.set("each", (idle-before)*1024/float64(n))
	t.set("cpu", (cpuAfter-cpuBefore).Seconds()*1000/float64(n))
	return errors.Join(errIdle, measureLiveMemory(t))
}

// measureLiveMemory reports the memory in use. RSS also depends on how long ago the garbage collector last ran.
func measureLiveMemory(t *trial) error {
	client := t.server.HTTPClient()
	if _, err := fetch(t.ctx, client, t.server.URL+"/debug/pprof/heap?gc=1"); err != nil {
		return err
	}
	page, err := fetch(t.ctx, client, t.server.URL+"/debug/vars")
	if err != nil {
		return err
	}
	var vars struct {
		Memstats struct{ HeapAlloc, StackInuse float64 }
	}
	if err := json.Unmarshal(page, &vars); err != nil {
		return err
	}
	t.set("heap", vars.Memstats.HeapAlloc/(1<<20))
	t.set("stacks", vars.Memstats.StackInuse/(1<<20))
	t.heap("idle")
	return nil
}

// rangeOnEach reads one key on every connection.
func rangeOnEach(ctx context.Context, conns connections) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var group sync.WaitGroup
	for first := range idleTLSDialers {
		group.Go(func() {
			for i := first; i < len(conns) && ctx.Err() == nil; i += idleTLSDialers {
				if _, err := pb.NewKVClient(conns[i]).Range(ctx, &pb.RangeRequest{Key: []byte(singleKey)}); err != nil {
					cancel(fmt.Errorf("connection %d of %d: %w", i, len(conns), err))
				}
			}
		})
	}
	group.Wait()
	return context.Cause(ctx)
}
