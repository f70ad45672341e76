package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

const (
	manyStalledConnections = 6
	manyStalledRevisions   = 1500 // also the streams of each connection
	manyStalledValueBytes  = 100_000
	manyStalledWindow      = 64 << 10 // the smallest that grpc-go allows
	manyStalledWaitTarget  = 1000     // ms
	// The late watcher starts lateDelay after the stalled streams, and reads the last lateRevisions of their history.
	lateDelay     = 2 * time.Second
	lateRevisions = 200

	historyPrefix, historyEnd = "history/", "history0"
)

// lagFigures returns the figures of lagLoad.measure, with a target on one of them.
func lagFigures(key string, goal target) []figure {
	targets := map[string]target{key: goal}
	return []figure{
		{key: "p50", title: "event lag p50, ms", digits: 1, target: targets["p50"]},
		{key: "p99", title: "event lag p99, ms", digits: 1, target: targets["p99"]},
		{key: "max", title: "longest event lag, ms", digits: 1, target: targets["max"]},
		{key: "put p99", title: "put p99, ms", digits: 1},
		peakFigure,
	}
}

func watchLagScenario() scenario {
	load := lagLoad{
		streams: fanoutStreams, watches: fanoutWatches, key: lagPrefix + "0",
		puts: pace{clients: 1, perSecond: 20, requests: 200}, valueBytes: fanoutValueBytes,
	}
	return scenario{
		letter: "watch-lag", title: "2,000 watchers of one key on 20 streams, 20 puts/s",
		figures: lagFigures("p50", belowEtcd("p50")),
		play:    func(t *trial) error { return load.measure(t, nil) },
	}
}

func stalledLagScenario() scenario {
	return scenario{
		letter: "stalled-lag", title: "5 reading streams beside 200 stalled ones, 64 KiB values",
		figures: lagFigures("p99", belowEtcd("p99")), play: playStalledLag,
	}
}

func playStalledLag(t *trial) error {
	stalled, err := startReaders(t.ctx, readersOrder{
		Endpoint: t.server.Endpoint(), Connections: stalledConnections, Streams: stalledStreams, Watches: 1,
		Key: lagPrefix, End: lagEnd, Events: 1, Hold: true,
	})
	if err != nil {
		return err
	}
	defer stalled.end()
	return lagLoad{
		streams: 5, watches: 1, key: lagPrefix, end: lagEnd,
		puts: pace{clients: 4, perSecond: 100, requests: 250}, valueBytes: stalledValueBytes,
	}.measure(t, nil)
}

func manyStalledScenario() scenario {
	return scenario{
		letter: "many-stalled", title: "20 healthy watchers beside 9,000 stalled streams", troupeOnly: true,
		figures: append(lagFigures("max", atMost("max", manyStalledWaitTarget)),
			figure{
				key: "late wait", title: "watcher that starts 20 MB behind: longest wait, ms",
				target: atMost("late wait", manyStalledWaitTarget),
			},
			figure{key: "late total", title: "until it has caught up, s", digits: 2},
		),
		play: playManyStalled,
	}
}

func playManyStalled(t *trial) error {
	revisions, value := t.count(manyStalledRevisions, 10), randomValue(manyStalledValueBytes)
	err := parallel(t.ctx, t.server, loadConnections, revisions,
		func(ctx context.Context, conn *grpc.ClientConn, i int) error {
			_, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: fmt.Append(nil, historyPrefix, i), Value: value})
			return err
		})
	if err != nil {
		return err
	}
	last, err := revision(t)
	if err != nil {
		return err
	}
	var conns connections
	defer func() { conns.close() }()
	for range manyStalledConnections {
		conn, err := grpc.NewClient("passthrough:///"+t.server.Endpoint(),
			grpc.WithTransportCredentials(t.server.Credentials()),
			grpc.WithStaticStreamWindowSize(manyStalledWindow), grpc.WithStaticConnWindowSize(manyStalledWindow))
		if err != nil {
			return err
		}
		conns = append(conns, conn)
	}
	var longest, total time.Duration
	err = lagLoad{
		streams: 20, watches: 1, key: lagPrefix, end: lagEnd,
		puts: pace{clients: 1, perSecond: 10, requests: 150}, valueBytes: manyStalledValueBytes,
	}.measure(t, func() (err error) {
		if err := errors.Join(stallStreams(t.ctx, conns, last-int64(revisions)+1, last), t.rest(lateDelay)); err != nil {
			return err
		}
		longest, total, err = watchHistory(t, last-int64(min(lateRevisions, revisions))+1, last)
		return err
	})
	if err != nil {
		return err
	}
	t.set("late wait", float64(longest.Milliseconds()))
	t.set("late total", total.Seconds())
	return nil
}

// stallStreams opens a stream for each start revision on each connection, and never reads.
func stallStreams(ctx context.Context, conns connections, first, last int64) error {
	for start := first; start <= last; start++ {
		for _, conn := range conns {
			s, err := openWatchStream(ctx, conn)
			if err == nil {
				err = s.create(historyPrefix, historyEnd, start)
			}
			if err != nil && !errors.Is(err, io.EOF) { // EOF: the server has already evicted this client
				return fmt.Errorf("open a stalled stream: %w", err)
			}
		}
	}
	return nil
}

// watchHistory reads past revisions on a new connection. It returns the longest wait for events and the total time.
func watchHistory(t *trial, first, last int64) (longest, total time.Duration, err error) {
	conn, err := t.server.Dial()
	if err != nil {
		return 0, 0, err
	}
	defer func() { _ = conn.Close() }()
	begin := time.Now()
	s, err := openWatchStream(t.ctx, conn)
	if err != nil {
		return 0, 0, err
	}
	if err := s.create(historyPrefix, historyEnd, first); err != nil {
		return 0, 0, err
	}
	deliveries, err := receiveAll(s.receive, 1, first, last)
	for _, d := range deliveries {
		elapsed := d.at.Sub(begin)
		longest, total = max(longest, elapsed-total), elapsed
	}
	return longest, total, err
}
