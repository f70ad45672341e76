package main

import (
	"context"
	"errors"
	"fmt"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/connectivity"
)

const (
	idleTLSName        = "idle-tls"
	idleTLSConnections = 10_000
	idleTLSDialers     = 16
)

func idleTLSScenario() scenario {
	return scenario{
		letter: idleTLSName, title: "10,000 idle gRPC connections with mutual TLS, after one range each", needsTLS: true,
		figures: []figure{
			{key: "before", title: "RSS before, MiB"},
			{key: "idle", title: "RSS with the connections, MiB", target: shareOfEtcd("idle", 1)},
			{key: "each", title: "RSS per connection, KiB", digits: 1, target: shareOfEtcd("each", 1)},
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
	if err := errors.Join(errBefore, errCPU, rangeOnEach(t.ctx, conns), t.rest(calm)); err != nil {
		return err
	}
	idle, errIdle := residentMemory(pid)
	cpuAfter, errCPU := cpuTime(pid)
	for i, c := range conns {
		if state := c.GetState(); state != connectivity.Ready {
			return fmt.Errorf("connection %d did not stay open: %v", i, state)
		}
	}
	t.heap("idle")
	t.set("before", before)
	t.set("idle", idle)
	t.set("each", (idle-before)*1024/float64(n))
	t.set("cpu", (cpuAfter-cpuBefore).Seconds()*1000/float64(n))
	return errors.Join(errIdle, errCPU)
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
