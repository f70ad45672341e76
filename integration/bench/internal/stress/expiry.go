package stress

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
)

// Scenario (f): many leases that expire at once.
const (
	expiryLeases = 20_000
	expiryTTL    = 10 // seconds; loading must take less
	expiryPutMax = 100
	// expiryEarly is how much before its end a lease may seem to expire, for answers that were long on their way.
	expiryEarly = time.Second
	expiryID    = 1_000_000 // id of the first lease
)

func leaseScenario() runner.Scenario {
	return runner.Scenario{
		Name: "f", Title: "20,000 leases of 10 s, a key each, expire at once",
		Headlines: []string{"late"},
		Figures: []report.Figure{
			{Key: "p99 before", Title: "put p99 before, ms", Digits: 1},
			{Key: "p99 while", Title: "put p99 while they expire, ms", Digits: 1},
			{Key: "longest", Title: "longest put while they expire, ms", Digits: 1,
				Target: report.AtMost("longest", expiryPutMax)},
			{Key: "late median", Title: "median lateness, s", Digits: 2},
			{Key: "late", Title: "greatest lateness, s", Digits: 2, Target: report.BelowEtcd("late")},
		},
		Play: playExpiry,
	}
}

func playExpiry(t *runner.Trial) error {
	leases := t.Count(expiryLeases, 200)
	err := rpc.Parallel(t.Ctx, t.Server, runner.LoadClients, leases,
		func(ctx context.Context, conn *grpc.ClientConn, i int) error {
			_, err := pb.NewLeaseClient(conn).LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: int64(expiryID + i), TTL: expiryTTL})
			return err
		})
	if err != nil {
		return err
	}
	key := func(i int) string { return fmt.Sprintf("leased/%d", i) }
	lease := func(i int) int64 { return int64(expiryID + i) }
	if err := runner.LoadKeys(t, leases, key, make([]byte, runner.ProbeValueBytes), lease); err != nil {
		return err
	}
	conn, err := t.Server.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	deaths, err := watchDeaths(t.Ctx, conn, leases)
	if err != nil {
		return err
	}
	renewed, err := renewAll(t.Ctx, conn, leases)
	if err != nil {
		return err
	}
	t.Note("%d leases renewed for the last time", leases)
	puts, err := runner.PutProbe(t, runner.Steady, "probe/", runner.ProbeValueBytes)
	if err != nil {
		return err
	}
	quiet := time.Now()
	first := renewed[0].Add(expiryTTL * time.Second)
	if err := t.Sleep(time.Until(first)); err != nil {
		return err
	}
	profile := t.Profile("expiry")
	died, err := deaths()
	if err != nil {
		return err
	}
	end := time.Now()
	profile()
	timings := puts.Stop(t)
	before, while := meter.Within(timings, quiet, first), meter.Overlapping(timings, first, end)
	t.Set("p99 before", before.Quantile(0.99))
	t.Set("p99 while", while.Quantile(0.99))
	t.Set("longest", while.Quantile(1))
	return lateness(t, renewed, died)
}

// renewAll renews every lease once, all on one stream, and gives the times of the answers.
func renewAll(ctx context.Context, conn *grpc.ClientConn, leases int) ([]time.Time, error) {
	stream, err := pb.NewLeaseClient(conn).LeaseKeepAlive(ctx)
	if err != nil {
		return nil, err
	}
	sent := make(chan error, 1)
	go func() {
		for i := range leases {
			if err := stream.Send(&pb.LeaseKeepAliveRequest{ID: int64(expiryID + i)}); err != nil {
				sent <- err
				return
			}
		}
		sent <- stream.CloseSend()
	}()
	renewed := make([]time.Time, leases)
	for range leases {
		r, err := stream.Recv()
		if err != nil {
			return nil, fmt.Errorf("renewal: %w", err)
		}
		if r.TTL <= 0 {
			return nil, fmt.Errorf("lease %d is gone before all are loaded: loading took more than %d s", r.ID, expiryTTL)
		}
		renewed[r.ID-expiryID] = time.Now()
	}
	return renewed, <-sent
}

// watchDeaths watches the leased keys. The function that it gives waits until all are deleted, and gives the times.
func watchDeaths(ctx context.Context, conn *grpc.ClientConn, leases int) (func() ([]time.Time, error), error) {
	stream, err := pb.NewWatchClient(conn).Watch(ctx)
	if err != nil {
		return nil, err
	}
	create := &pb.WatchCreateRequest{Key: []byte("leased/"), RangeEnd: []byte("leased0")}
	request := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}
	if err := stream.Send(request); err != nil {
		return nil, err
	}
	if _, err := stream.Recv(); err != nil {
		return nil, err
	}
	return func() ([]time.Time, error) {
		died := make([]time.Time, leases)
		for left := leases; left > 0; {
			r, err := stream.Recv()
			if err != nil {
				return nil, fmt.Errorf("%d leases have not expired: %w", left, err)
			}
			now := time.Now()
			for _, e := range r.Events {
				i, err := strconv.Atoi(strings.TrimPrefix(string(e.Kv.Key), "leased/"))
				if err != nil || e.Type != mvccpb.Event_DELETE || i >= leases || !died[i].IsZero() {
					return nil, fmt.Errorf("unexpected event %v", e)
				}
				died[i] = now
				left--
			}
		}
		return died, nil
	}, nil
}

func lateness(t *runner.Trial, renewed, died []time.Time) error {
	late := make(meter.Latencies, len(died))
	for i := range died {
		late[i] = died[i].Sub(renewed[i].Add(expiryTTL * time.Second))
	}
	slices.Sort(late)
	if late[0] < -expiryEarly {
		return fmt.Errorf("a lease ended %v early", -late[0])
	}
	t.Set("late median", late.Quantile(0.5)/1000)
	t.Set("late", late.Quantile(1)/1000)
	return nil
}
