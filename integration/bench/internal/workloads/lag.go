package workloads

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
)

// The range that the lag scenarios write and watch.
const lagPrefix, lagEnd = "lag/", "lag0"

// logPuts sends all puts of a pace, each client to its own key under lagPrefix. Every put must succeed.
func logPuts(t *runner.Trial, at runner.Pace, valueBytes int) (rpc.PutLog, error) {
	var mu sync.Mutex
	log, value := rpc.PutLog{}, rpc.RandomValue(valueBytes)
	prepare := func(_ context.Context, conn *grpc.ClientConn, client int) (runner.Request, error) {
		put := &pb.PutRequest{Key: fmt.Append(nil, lagPrefix, client), Value: value}
		return func(ctx context.Context, _ int) error {
			begin := time.Now()
			r, err := pb.NewKVClient(conn).Put(ctx, put)
			if err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			log[r.Header.Revision] = meter.Timing{At: begin, Took: time.Since(begin)}
			return nil
		}, nil
	}
	puts, err := runner.StartProbe(t, at, prepare)
	if err != nil {
		return nil, err
	}
	puts.Wait()
	puts.Stop(t)
	if len(log) != at.Sent() {
		return nil, errors.Join(fmt.Errorf("%d puts created %d revisions", at.Sent(), len(log)), puts.Err)
	}
	return log, nil
}

// lagLoad is writers, and watchers that keep reading. Both run in this process, to share a clock.
type lagLoad struct {
	streams, watches int // each stream has its own connection and that many watches
	key, end         string
	puts             runner.Pace
	valueBytes       int
}

// open creates one stream and waits until its watches are confirmed.
func (l lagLoad) open(ctx context.Context, conn *grpc.ClientConn) (*rpc.WatchStream, error) {
	s, err := rpc.OpenWatchStream(ctx, conn)
	if err != nil {
		return nil, err
	}
	for range l.watches {
		if err := s.Create(l.key, l.end, 0); err != nil {
			return nil, err
		}
	}
	for range l.watches {
		if a, err := s.Receive(); err != nil || !a.Created || a.Canceled {
			return nil, errors.Join(fmt.Errorf("watch not created: %+v", a), err)
		}
	}
	return s, nil
}

// measure records the event lag. disturb, unless nil, runs concurrently with the puts and must not write.
func (l lagLoad) measure(t *runner.Trial, disturb func() error) error {
	l.puts.Requests = t.Count(l.puts.Requests, 2)
	before, err := runner.Revision(t)
	if err != nil {
		return err
	}
	conns, err := rpc.Dial(t.Server, l.streams)
	if err != nil {
		return err
	}
	defer conns.Close()
	var group sync.WaitGroup
	deliveries, errs := make([][]rpc.Delivery, l.streams), make([]error, l.streams+1)
	for i, conn := range conns {
		s, err := l.open(t.Ctx, conn)
		if err != nil {
			return err
		}
		group.Go(func() {
			deliveries[i], errs[i] = rpc.ReceiveAll(s.Receive, l.watches, before+1, before+int64(l.puts.Sent()))
		})
	}
	return t.Measured(func() error {
		if disturb != nil {
			group.Go(func() { errs[l.streams] = disturb() })
		}
		puts, err := logPuts(t, l.puts, l.valueBytes)
		if err != nil {
			return err
		}
		group.Wait()
		t.SetLatencies(puts.Lags(slices.Concat(deliveries...)))
		t.Set("put p99", puts.Latencies().Quantile(0.99))
		return errors.Join(errs...)
	})
}
