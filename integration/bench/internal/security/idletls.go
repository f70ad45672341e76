package security

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/connectivity"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
)

const (
	idleTLSName        = "idle-tls"
	idleTLSConnections = 10_000
	idleTLSDialers     = 16
	// idleTLSWait is longer than troupe waits before it returns unused memory to the system.
	idleTLSWait = 40 * time.Second
)

// IdleTLSScenario measures the memory of idle TLS connections.
func IdleTLSScenario() runner.Scenario {
	return runner.Scenario{
		Name: idleTLSName, Title: "10,000 idle gRPC connections with mutual TLS, after one range each",
		Headlines: []string{"idle", "each"},
		NeedsTLS:  true, NeedsPprof: true,
		Figures: []report.Figure{
			{Key: "before", Title: "anonymous memory before, MiB"},
			runner.MappedFigure("before"),
			{Key: "connected", Title: "anonymous memory right after connecting, MiB"},
			runner.MappedFigure("connected"),
			{Key: "idle", Title: "anonymous memory after 40 s idle, MiB", Target: report.ShareOfEtcd("idle", 1)},
			runner.MappedFigure("idle"),
			{Key: "each", Title: "anonymous memory per idle connection, KiB", Digits: 1,
				Target: report.ShareOfEtcd("each", 1)},
			{Key: "heap", Title: "live heap after a forced collection, MiB"},
			{Key: "stacks", Title: "goroutine stacks, MiB"},
			{Key: "cpu", Title: "server CPU per connection, ms", Digits: 2},
		},
		Play: playIdleTLS,
	}
}

func playIdleTLS(t *runner.Trial) error {
	n, pid := t.Count(idleTLSConnections, 100), t.Server.Pid()
	conns, err := rpc.Dial(t.Server, n) // each connects with its first call
	if err != nil {
		return err
	}
	defer conns.Close()
	before, errBefore := meter.ReadMemory(pid)
	cpuBefore, errCPU := meter.CPUTime(pid)
	if err := errors.Join(errBefore, errCPU, rangeOnEach(t.Ctx, conns)); err != nil {
		return err
	}
	connected, errConnected := meter.ReadMemory(pid)
	cpuAfter, errCPU := meter.CPUTime(pid)
	if err := errors.Join(errConnected, errCPU, t.Sleep(idleTLSWait)); err != nil {
		return err
	}
	idle, errIdle := meter.ReadMemory(pid)
	for i, c := range conns {
		if state := c.GetState(); state != connectivity.Ready {
			return fmt.Errorf("connection %d did not stay open: %v", i, state)
		}
	}
	t.SetMemory("before", before)
	t.SetMemory("connected", connected)
	t.SetMemory("idle", idle)
	t.Set("each", (idle.Anonymous-before.Anonymous)*1024/float64(n))
	t.Set("cpu", (cpuAfter-cpuBefore).Seconds()*1000/float64(n))
	return errors.Join(errIdle, measureLiveMemory(t))
}

// measureLiveMemory reports the memory in use. Anonymous memory also depends on when the collector last ran.
func measureLiveMemory(t *runner.Trial) error {
	client := t.Server.HTTPClient()
	if _, err := rpc.Fetch(t.Ctx, client, t.Server.HTTPURL()+"/debug/pprof/heap?gc=1"); err != nil {
		return err
	}
	page, err := rpc.Fetch(t.Ctx, client, t.Server.HTTPURL()+"/debug/vars")
	if err != nil {
		return err
	}
	var vars struct {
		Memstats struct{ HeapAlloc, StackInuse float64 }
	}
	if err := json.Unmarshal(page, &vars); err != nil {
		return err
	}
	t.Set("heap", vars.Memstats.HeapAlloc/(1<<20))
	t.Set("stacks", vars.Memstats.StackInuse/(1<<20))
	t.Heap("idle")
	return nil
}

// rangeOnEach reads one key on every connection.
func rangeOnEach(ctx context.Context, conns rpc.Connections) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var group sync.WaitGroup
	for first := range idleTLSDialers {
		group.Go(func() {
			for i := first; i < len(conns) && ctx.Err() == nil; i += idleTLSDialers {
				if _, err := pb.NewKVClient(conns[i]).Range(ctx, &pb.RangeRequest{Key: []byte("single")}); err != nil {
					cancel(fmt.Errorf("connection %d of %d: %w", i, len(conns), err))
				}
			}
		})
	}
	group.Wait()
	return context.Cause(ctx)
}
