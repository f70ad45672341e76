package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

// The range that the lag scenarios write and watch.
const lagPrefix, lagEnd = "lag/", "lag0"

// putLog holds the timing of each put by its revision.
type putLog map[int64]timing

// logPuts sends all puts of a pace, each client to its own key under lagPrefix. Every put must succeed.
func logPuts(t *trial, at pace, valueBytes int) (putLog, error) {
	var mu sync.Mutex
	log, value := putLog{}, randomValue(valueBytes)
	puts, err := startProbe(t, at, func(_ context.Context, conn *grpc.ClientConn, client int) (request, error) {
		put := &pb.PutRequest{Key: fmt.Append(nil, lagPrefix, client), Value: value}
		return func(ctx context.Context, _ int) error {
			begin := time.Now()
			r, err := pb.NewKVClient(conn).Put(ctx, put)
			if err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			log[r.Header.Revision] = timing{begin, time.Since(begin)}
			return nil
		}, nil
	})
	if err != nil {
		return nil, err
	}
	puts.wait()
	puts.stop(t)
	if len(log) != at.sent() {
		return nil, errors.Join(fmt.Errorf("%d puts created %d revisions", at.sent(), len(log)), puts.err)
	}
	return log, nil
}

func (p putLog) latencies() latencies {
	var all latencies
	for _, put := range p {
		all = append(all, put.took)
	}
	slices.Sort(all)
	return all
}

// lags returns, for each delivered event, the time since its put was sent.
func (p putLog) lags(deliveries []delivery) latencies {
	var all latencies
	for _, d := range deliveries {
		for revision := d.first; revision <= d.last; revision++ {
			all = append(all, d.at.Sub(p[revision].at))
		}
	}
	slices.Sort(all)
	return all
}

// delivery is one watch response: when it arrived, and the revisions of its events.
type delivery struct {
	at          time.Time
	first, last int64
}

// receiveAll reads a stream until each of its watches has one event for every revision from first to last.
func receiveAll(receive func() (watchAnswer, error), watches int, first, last int64) ([]delivery, error) {
	var all []delivery
	seen := map[int64]int64{}
	for watches > 0 {
		a, err := receive()
		next := first + seen[a.watchID]
		switch {
		case err != nil:
			return nil, err
		case a.canceled:
			return nil, fmt.Errorf("watch %d was canceled before revision %d", a.watchID, next)
		case a.events == 0:
			continue
		case !a.ordered || a.first != next || a.last != next+int64(a.events)-1 || a.last > last:
			return nil, fmt.Errorf("expected revision %d, received %+v", next, a)
		}
		all = append(all, delivery{time.Now(), a.first, a.last})
		seen[a.watchID] += int64(a.events)
		if a.last == last {
			watches--
		}
	}
	return all, nil
}

// lagLoad is writers, and watchers that keep reading. Both run in this process, to share a clock.
type lagLoad struct {
	streams, watches int // each stream has its own connection and that many watches
	key, end         string
	puts             pace
	valueBytes       int
}

// open creates one stream and waits until its watches are confirmed.
func (l lagLoad) open(ctx context.Context, conn *grpc.ClientConn) (*watchStream, error) {
	s, err := openWatchStream(ctx, conn)
	if err != nil {
		return nil, err
	}
	for range l.watches {
		if err := s.create(l.key, l.end, 0); err != nil {
			return nil, err
		}
	}
	for range l.watches {
		if a, err := s.receive(); err != nil || !a.created || a.canceled {
			return nil, errors.Join(fmt.Errorf("watch not created: %+v", a), err)
		}
	}
	return s, nil
}

// measure records the event lag. disturb, unless nil, runs concurrently with the puts and must not write.
func (l lagLoad) measure(t *trial, disturb func() error) error {
	l.puts.requests = t.count(l.puts.requests, 2)
	before, err := revision(t)
	if err != nil {
		return err
	}
	conns, err := dial(t.server, l.streams)
	if err != nil {
		return err
	}
	defer conns.close()
	var group sync.WaitGroup
	deliveries, errs := make([][]delivery, l.streams), make([]error, l.streams+1)
	for i, conn := range conns {
		s, err := l.open(t.ctx, conn)
		if err != nil {
			return err
		}
		group.Go(func() {
			deliveries[i], errs[i] = receiveAll(s.receive, l.watches, before+1, before+int64(l.puts.sent()))
		})
	}
	return t.measured(func() error {
		if disturb != nil {
			group.Go(func() { errs[l.streams] = disturb() })
		}
		puts, err := logPuts(t, l.puts, l.valueBytes)
		if err != nil {
			return err
		}
		group.Wait()
		t.setLatencies(puts.lags(slices.Concat(deliveries...)))
		t.set("put p99", puts.latencies().quantile(0.99))
		return errors.Join(errs...)
	})
}
