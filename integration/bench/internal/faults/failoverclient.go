package faults

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"troupe/integration/bench/internal/rpc"
)

const (
	// A put starts every putInterval, and a get with every putsPerGet-th. None waits for the one before.
	putInterval = 20 * time.Millisecond
	putsPerGet  = 5
	// Calls begin callsBefore the failure, and go on for callsAfter.
	callsBefore, callsAfter = 200 * time.Millisecond, 3 * time.Second
	failoverLeases          = 4
	failoverLeaseTTL        = 5
	// leaseWait lets the client notice a lease whose renewals ended with the failure. It checks once a second.
	leaseWait = (failoverLeaseTTL + 2) * time.Second
)

// failoverSample is what the client saw of one failure.
type failoverSample struct {
	failed, lostLeases int
	// longest includes the failed calls.
	longest   time.Duration
	elections uint64
}

// observeFailure runs a clientv3 that knows only the followers through the leader's failure.
func observeFailure(ctx context.Context, site *failoverSite, f failure) (sample failoverSample, err error) {
	c := site.cluster
	term, err := c.LeadFromFirst(ctx)
	if err != nil {
		return sample, err
	}
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{c[1].Endpoint(), c[2].Endpoint()},
		Logger: zap.NewNop()})
	if err != nil {
		return sample, err
	}
	defer client.Close()
	status, err := client.Status(ctx, c[0].Endpoint())
	if err != nil {
		return sample, err
	}
	lost, err := holdLeases(ctx, client)
	if err != nil {
		return sample, err
	}
	var group sync.WaitGroup
	group.Go(func() { sample = callThroughFailure(ctx, client) })
	time.Sleep(callsBefore)
	leasesSettled := time.After(leaseWait)
	site.fail(f, status.Header.MemberId)
	group.Wait()
	<-leasesSettled
	sample.lostLeases = int(lost.Load())
	last, err := client.Get(ctx, failoverName)
	if err != nil {
		return sample, err
	}
	sample.elections = last.Header.RaftTerm - term
	return sample, nil
}

func callThroughFailure(ctx context.Context, client *clientv3.Client) (sample failoverSample) {
	var mu sync.Mutex
	call := func(op clientv3.Op) {
		ctx, cancel := context.WithTimeout(ctx, rpc.CallLimit)
		defer cancel()
		began := time.Now()
		_, err := client.Do(ctx, op)
		took := time.Since(began)
		mu.Lock()
		defer mu.Unlock()
		sample.longest = max(sample.longest, took)
		if err != nil {
			sample.failed++
		}
	}
	var calls sync.WaitGroup
	ticks := time.Tick(putInterval)
	for i := range int((callsBefore + callsAfter) / putInterval) {
		calls.Go(func() { call(clientv3.OpPut(failoverName, "")) })
		if i%putsPerGet == 0 {
			calls.Go(func() { call(clientv3.OpGet(failoverName)) })
		}
		<-ticks
	}
	calls.Wait()
	return sample
}

// holdLeases keeps leases alive, each on its own stream, and counts those that the client has to give up.
func holdLeases(ctx context.Context, client *clientv3.Client) (*atomic.Int64, error) {
	lost := new(atomic.Int64)
	for range failoverLeases {
		lease, err := client.Grant(ctx, failoverLeaseTTL)
		if err != nil {
			return nil, err
		}
		lessor := clientv3.NewLease(client)
		context.AfterFunc(client.Ctx(), func() { _ = lessor.Close() })
		renewals, err := lessor.KeepAlive(ctx, lease.ID)
		if err != nil {
			return nil, err
		}
		go func() {
			for open := true; open; {
				_, open = <-renewals
			}
			lost.Add(1)
		}()
	}
	return lost, nil
}
