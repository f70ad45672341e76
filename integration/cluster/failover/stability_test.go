//go:build slow

package failover

import (
	"context"
	"flag"
	"fmt"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

var (
	minutes = flag.Float64("failover.minutes", 0, "run the stability test this long, with realistic election timeouts")
	putRate = flag.Int("failover.puts", 200, "puts per second in the stability test, on top of the checked workload")
)

const valueBytes = 1024

// The load is clustertest's workload, 40 calls per second and a watch on each member, plus -failover.puts.
//
// An overloaded machine is a valid reason for an election, so the short form has an election timeout that cannot
// expire. It shows only that these clusters serve correctly and that nothing but the timer starts an election.
func TestStability_NoElectionUnderLoad(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	if *putRate < 1 {
		t.Fatal("-failover.puts must be positive")
	}
	for name, tc := range map[string]struct {
		size     int
		options  clustertest.Options
		longOnly bool
	}{
		"7 members":         {size: 7},
		"round trip 50 ms":  {size: 3, options: tunedFor(50 * time.Millisecond)},
		"round trip 100 ms": {size: 3, options: tunedFor(100 * time.Millisecond), longOnly: true},
	} {
		if tc.longOnly && *minutes == 0 {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if *minutes == 0 {
				holdLoad(t, startUntimed(t, tc.size, tc.options), time.Second)
				return
			}
			tc.options.Kinds = clustertest.Of(tc.size, harness.Troupe)
			holdLoad(t, clustertest.Start(t, tc.options), time.Duration(*minutes*float64(time.Minute)))
		})
	}
}

// tunedFor follows etcd's FAQ: a heartbeat interval of one round trip, and the least election timeout, five times that.
func tunedFor(roundTrip time.Duration) clustertest.Options {
	return clustertest.Options{Delay: roundTrip / 2, Args: []string{
		fmt.Sprint("--heartbeat-interval=", roundTrip.Milliseconds()),
		fmt.Sprint("--election-timeout=", 5*roundTrip.Milliseconds()),
	}}
}

func holdLoad(t *testing.T, c *clustertest.Cluster, duration time.Duration) {
	load := c.StartWorkload(t, 1)
	load.Progress(t, 5)
	before := c.Leader(t).Status(t)
	puts, err := putFor(t, c.Members, duration)
	if err != nil {
		t.Errorf("a put failed: %v", err)
	}
	requireTerm(t, c, before.RaftTerm)
	if got := fastFailovers(t, c.Members); got != 0 {
		t.Errorf("%d fast failovers, want none", got)
	}
	if t.Failed() {
		t.FailNow() // the load ended early
	}
	t.Logf("no election in %v and %d raft entries, of which %d were puts of %d bytes",
		duration, c.Leader(t).Status(t).RaftIndex-before.RaftIndex, puts, valueBytes)
	load.Check(t)
}

// putFor starts puts at a fixed rate on the members in turn, and returns their number. It stops at the first error.
func putFor(t *testing.T, members []*clustertest.Member, duration time.Duration) (puts int, err error) {
	ctx, fail := context.WithCancelCause(t.Context())
	defer fail(nil)
	var calls sync.WaitGroup
	began, total := time.Now(), int(duration.Seconds()*float64(*putRate))
	for ; puts < total && ctx.Err() == nil; puts++ {
		m := members[puts%len(members)]
		request := &pb.PutRequest{Key: fmt.Append(nil, "load/", puts%1000), Value: make([]byte, valueBytes)}
		calls.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, clustertest.Timeout)
			defer cancel()
			if _, err := m.API.Put(ctx, request); err != nil {
				fail(fmt.Errorf("%s: %w", m, err))
			}
		})
		time.Sleep(time.Until(began.Add(time.Duration(puts+1) * time.Second / time.Duration(*putRate))))
	}
	calls.Wait()
	return puts, context.Cause(ctx)
}
