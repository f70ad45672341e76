package runner

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/rpc"
)

// Probe sends requests at a steady rate from a few clients and keeps how long each took. A client sends its next
// request at its next beat, or when it has its answer if that is later; so a stall shows once for each client.
type Probe struct {
	cancel context.CancelFunc
	group  sync.WaitGroup
	conns  rpc.Connections

	mu      sync.Mutex
	timings []meter.Timing
	failed  int
	Err     error // the first
}

// Pace is how a probe sends.
type Pace struct {
	Clients, PerSecond int // PerSecond 0 is a closed loop
	// Requests ends each client after so many requests besides the one that opens its connection; 0: when it is stopped.
	Requests int
}

// Sent is the number of requests of a probe that came to its own end.
func (p Pace) Sent() int { return p.Clients * (p.Requests + 1) }

// Request is one request of a probe's client; n counts that client's requests.
type Request func(ctx context.Context, n int) error

// StartProbe starts the clients. prepare makes the requests of one client.
func StartProbe(t *Trial, at Pace, prepare func(ctx context.Context, conn *grpc.ClientConn,
	client int) (Request, error),
) (*Probe, error) {
	conns, err := rpc.Dial(t.Server, at.Clients)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(t.Ctx)
	p := &Probe{cancel: cancel, conns: conns}
	var beat time.Duration
	if at.PerSecond > 0 {
		beat = time.Second * time.Duration(at.Clients) / time.Duration(at.PerSecond)
	}
	for client := range at.Clients {
		// Requests outlive the stop of the probe: a cut one would be a made-up error.
		send, err := prepare(t.Ctx, conns[client], client)
		if err == nil {
			err = send(t.Ctx, 0) // opens the connection, which is not what is measured
		}
		if err != nil {
			p.Stop(t)
			return nil, fmt.Errorf("probe: %w", err)
		}
		p.group.Go(func() {
			delay := beat * time.Duration(client) / time.Duration(at.Clients) // so that they do not send all at once
			p.run(ctx, t.Ctx, send, beat, delay, at.Requests)
		})
	}
	return p, nil
}

// run is one client: until stop ends, or it has sent so many requests.
func (p *Probe) run(stop, ctx context.Context, send Request, beat, delay time.Duration, requests int) {
	timer := time.NewTimer(delay)
	defer timer.Stop()
	due := time.Now().Add(delay)
	for n := 1; requests == 0 || n <= requests; n++ {
		select {
		case <-timer.C:
		case <-stop.Done():
			return
		}
		begin := time.Now()
		err := send(ctx, n)
		took := time.Since(begin)
		p.mu.Lock()
		p.timings = append(p.timings, meter.Timing{At: begin, Took: took})
		if err != nil {
			p.failed++
			p.Err = cmp.Or(p.Err, fmt.Errorf("after %v: %w", took.Round(time.Millisecond), err))
		}
		p.mu.Unlock()
		due = due.Add(beat)
		if now := time.Now(); due.Before(now) {
			due = now
		}
		timer.Reset(time.Until(due))
	}
}

// Wait waits until the clients have sent what they had to.
func (p *Probe) Wait() { p.group.Wait() }

// Stop waits for the requests that are out and gives all timings. A request that failed took as long as it took; the
// trial counts it.
func (p *Probe) Stop(t *Trial) []meter.Timing {
	p.cancel()
	p.group.Wait()
	p.conns.Close()
	if p.failed > 0 {
		t.Note("%d requests failed, the first %v", p.failed, p.Err)
		t.Values[FailedKey] += float64(p.failed)
	}
	return p.timings
}

// Steady is the rate of the puts that show what a situation does to writers: far below what the servers can do, so that
// both have processor time left, and enough for a p99.
var Steady = Pace{Clients: 8, PerSecond: 400}

const (
	// probeRequest is far above any stall that is worth a number.
	probeRequest = 30 * time.Second
	// BaselineTime is how long the values before a situation are taken.
	BaselineTime = 4 * time.Second
	// ProbeValueBytes is the size of the values of ordinary puts.
	ProbeValueBytes = 128
)

// PutProbe puts values of some size under prefix, one key for each client.
func PutProbe(t *Trial, at Pace, prefix string, valueBytes int) (*Probe, error) {
	value := make([]byte, valueBytes)
	return StartProbe(t, at, func(_ context.Context, conn *grpc.ClientConn, client int) (Request, error) {
		kv, key := pb.NewKVClient(conn), fmt.Appendf(nil, "%s%02d", prefix, client)
		return func(ctx context.Context, _ int) error {
			ctx, cancel := context.WithTimeout(ctx, probeRequest)
			defer cancel()
			_, err := kv.Put(ctx, &pb.PutRequest{Key: key, Value: value})
			return err
		}, nil
	})
}

// RenewalProbe renews leases that it grants itself, one for each client, each on a stream.
func RenewalProbe(t *Trial, at Pace) (*Probe, error) {
	return StartProbe(t, at, func(ctx context.Context, conn *grpc.ClientConn, client int) (Request, error) {
		lease := pb.NewLeaseClient(conn)
		grant, err := lease.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: renewalTTL})
		if err != nil {
			return nil, err
		}
		stream, err := lease.LeaseKeepAlive(ctx)
		if err != nil {
			return nil, err
		}
		return func(context.Context, int) error {
			if err := stream.Send(&pb.LeaseKeepAliveRequest{ID: grant.ID}); err != nil {
				return err
			}
			r, err := stream.Recv()
			if err == nil && r.TTL != renewalTTL {
				err = fmt.Errorf("renewal answered with %v", r)
			}
			return err
		}, nil
	})
}

// renewalTTL is the time to live of the leases that are renewed all the time, in seconds.
const renewalTTL = 30
