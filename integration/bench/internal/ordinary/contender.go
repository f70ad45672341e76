package ordinary

import (
	"cmp"
	"context"
	"time"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/pipeline"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

const (
	// leadIn is load that is not measured. It fills the caches, and starts the database's periodic commits.
	leadIn      = 100 * time.Millisecond
	sliceLength = 500 * time.Millisecond
	// burstAt is when a burst begins in its slice.
	burstAt = sliceLength / 5
)

// contender is one cluster with its clients. Its first member leads.
type contender struct {
	name    string
	cluster runner.Cluster
	// conns, one for each member, are for what is not the ordinary load.
	conns rpc.Connections
	load  *load
	// full is dialled by the first row that needs it.
	full pipeline.Full
	// loaded is when its last load ended.
	loaded time.Time
}

func startContender(ctx context.Context, s server, options harness.Options) (c *contender, err error) {
	c = &contender{name: s.name}
	if c.cluster, err = runner.StartCluster(options, clustertest.Of(members, s.kind)...); err != nil {
		return nil, err
	}
	if c.conns, _, err = c.cluster.Connect(ctx); err == nil {
		c.load, err = startLoad(ctx, c.cluster, c.conns[0])
	}
	if err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

func (c *contender) close() {
	if c.load != nil {
		c.load.close()
	}
	c.full.Close()
	c.conns.Close()
	c.cluster.Close()
}

// paced plays one slice of the ordinary load, and a burst beside it unless that is nil.
func (c *contender) paced(ctx context.Context, rate int, seed uint64, burst func() error, t *tally) error {
	if _, _, err := c.load.run(ctx, rate, leadIn, ^seed); err != nil {
		return err
	}
	spent, err := startCounting(c.cluster)
	if err != nil {
		return err
	}
	burstEnded := make(chan error, 1)
	if burst == nil {
		burstEnded <- nil
	} else {
		time.AfterFunc(burstAt, func() {
			begin := time.Now()
			err := burst()
			t.bursts = t.bursts.With(meter.Latencies{time.Since(begin)})
			burstEnded <- err
		})
	}
	writes, reads, err := c.load.run(ctx, rate, sliceLength, seed)
	if errBurst := <-burstEnded; err != nil || errBurst != nil {
		return cmp.Or(err, errBurst)
	}
	// A server that falls behind pays for its backlog, since the time counts as planned.
	t.length += sliceLength
	t.writes, t.reads = t.writes.With(writes), t.reads.With(reads)
	return spent(t)
}

// saturated makes so many calls in a full pipeline.
func (c *contender) saturated(ctx context.Context, load pipeline.Load, calls int, t *tally) error {
	spent, err := startCounting(c.cluster)
	if err != nil {
		return err
	}
	begin := time.Now()
	took, err := c.full.Run(ctx, load, calls)
	if err != nil {
		return err
	}
	t.length += time.Since(begin)
	t.writes = t.writes.With(took)
	if load != pipeline.Get {
		if err := sleep(ctx, deferredWrites); err != nil {
			return err
		}
	}
	return spent(t)
}

// deferredWrites is how long the members may work after the last response.
const deferredWrites = 200 * time.Millisecond

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
