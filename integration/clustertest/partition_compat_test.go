//go:build compat

package clustertest

import (
	"context"
	"errors"
	"runtime"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/harness"
)

// This test runs etcd, so a failure points at the proxies or the checkers and not at troupe.
func TestPartitions_CutWhatTheyName(t *testing.T) {
	c := Start(t, Options{Kinds: Of(3, harness.Etcd), Partitions: true})
	load := c.StartWorkload(t, 1)
	var lease *pb.LeaseGrantResponse
	Retry(t, "grant", func(ctx context.Context) (err error) {
		lease, err = c.Leader(t).API.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 3600})
		return err
	})

	// A follower that cannot send still receives messages, but its forwarded lease calls get no answer.
	follower := c.Others(c.Leader(t))[0]
	others := c.Others(follower)
	for _, m := range others {
		c.Cut(follower, m)
	}
	Retry(t, "the follower hears a leader", func(context.Context) error {
		if c.Leader(t) == follower {
			return errors.New("it leads")
		}
		return nil
	})
	if _, err := follower.API.Put(harness.Context(t, time.Second), &pb.PutRequest{Key: []byte("k")}); err == nil {
		t.Error("a put crossed the cut")
	}
	_, err := follower.API.LeaseTimeToLive(harness.Context(t, time.Second), &pb.LeaseTimeToLiveRequest{ID: lease.ID})
	if err == nil && runtime.GOOS == "linux" {
		t.Error("a lease call crossed the cut")
	}
	const received = "etcd_network_peer_received_bytes_total"
	before := follower.Metric(t, received)
	Retry(t, "the opposite direction works", func(context.Context) error {
		if follower.Metric(t, received) < before+500 {
			return errors.New("the follower receives nothing")
		}
		return nil
	})
	c.Heal()

	// A leader that hears nobody steps down.
	leader := c.Leader(t)
	for _, m := range c.Others(leader) {
		c.Cut(m, leader)
	}
	LeaderAmong(t, c.Others(leader)...)
	load.Progress(t, 5, c.Others(leader)...)
	c.Heal()

	// The others can make progress without their leader only by electing a new one.
	c.Isolate(c.Leader(t))
	c.Leader(t)
	load.Progress(t, 5)
	load.Compact(t)
	c.Heal()
	load.Check(t)
}
