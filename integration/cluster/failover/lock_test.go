//go:build slow

package failover

import (
	"context"
	"flag"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

var rounds = flag.Int("failover.rounds", 1, "fast failovers that the lock test must see")

const (
	holderTTL    = 2 // seconds, the least with the default election timeout
	contenderTTL = 600
	callPause    = 20 * time.Millisecond
	// spareRounds replace rounds in which a slow machine ended the lease or the leadership before the fault did.
	spareRounds = 5
)

// The followers take a living leader for dead and replace it at once, while it still believes that it leads. Two owners
// fail the test in any round, but only rounds that took the fast path with the lock held count as done.
func TestLock_NeverHasTwoOwners(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	for done, round := 0, 0; done < *rounds && !t.Failed(); round++ {
		if round-done > spareRounds {
			t.Fatalf("only %d of %d rounds took the fast path with the lock held", done, round)
		}
		t.Run("round", func(t *testing.T) {
			if lockRound(t) {
				done++
			}
		})
	}
}

func lockRound(t *testing.T) (counts bool) {
	c := clustertest.Start(t, clustertest.Options{Partitions: true})
	waitConnected(t, c)
	old := c.Others(c.Leader(t))[0] // it becomes the leader just before the fault
	holderClient, contenderClient := old.Client(t), c.Others(old)[0].Client(t)
	var contender *concurrency.Mutex
	var lease clientv3.LeaseID
	clustertest.Retry(t, "take the lock", func(ctx context.Context) (err error) {
		if contender, _, err = newMutex(ctx, contenderClient, contenderTTL); err != nil {
			return err
		}
		var holder *concurrency.Mutex
		if holder, lease, err = newMutex(ctx, holderClient, holderTTL); err != nil {
			return err
		}
		return holder.Lock(ctx)
	})

	var heldUntil, acquired time.Time
	var clients sync.WaitGroup
	ctx, stop := context.WithCancel(harness.Context(t, clustertest.Timeout))
	defer stop()
	clients.Go(func() { heldUntil = keepRenewing(ctx, old, lease) })
	clients.Go(func() {
		defer stop()
		for ; ctx.Err() == nil; time.Sleep(callPause) {
			if contender.Lock(ctx) == nil {
				acquired = time.Now()
				return
			}
		}
	})
	// A leader checks its quorum once per election timeout, counted from its election. A fault early in that period
	// leaves it in office the longest.
	c.MoveLeader(t, old)
	writeThrough(t, old)
	time.Sleep(3 * callPause) // let it answer some renewals
	c.Refuse(old)
	refused := time.Now()
	clients.Wait()

	if acquired.IsZero() {
		t.Fatal("the contender never got the lock")
	}
	fast := fastFailovers(t, c.Others(old))
	t.Logf("%d fast failovers; after the fault the holder had the lock for %v and the contender got it at %v",
		fast, heldUntil.Sub(refused).Round(time.Millisecond), acquired.Sub(refused).Round(time.Millisecond))
	if acquired.Before(heldUntil) {
		t.Errorf("the lock had two owners for %v", heldUntil.Sub(acquired))
	}
	return fast == 2 && heldUntil.After(refused)
}

// newMutex returns a mutex on a new lease that the client does not renew.
func newMutex(ctx context.Context, client *clientv3.Client, ttl int) (*concurrency.Mutex, clientv3.LeaseID, error) {
	session, err := concurrency.NewSession(client, concurrency.WithTTL(ttl), concurrency.WithContext(ctx))
	if err != nil {
		return nil, 0, err
	}
	session.Orphan()
	return concurrency.NewMutex(session, "lock"), session.Lease(), nil
}

// keepRenewing renews a lease until ctx ends and returns the last expiry that it was promised. A TTL counts from the
// sending of the request, because no server can allow for the time that its answer takes to be read.
func keepRenewing(ctx context.Context, m *clustertest.Member, lease clientv3.LeaseID) (expiry time.Time) {
	for ; ctx.Err() == nil; time.Sleep(callPause) {
		stream, err := m.API.LeaseKeepAlive(ctx)
		for ; err == nil; time.Sleep(callPause) {
			sent := time.Now()
			_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: int64(lease)}) // Recv returns the error
			var r *pb.LeaseKeepAliveResponse
			if r, err = stream.Recv(); r.GetTTL() > 0 {
				expiry = sent.Add(time.Duration(r.TTL) * time.Second)
			}
		}
	}
	return expiry
}
