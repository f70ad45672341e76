package workloads

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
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
func lagFigures(key string, goal report.Target) []report.Figure {
	targets := map[string]report.Target{key: goal}
	return []report.Figure{
		{Key: "p50", Title: "event lag p50, ms", Digits: 1, Target: targets["p50"]},
		{Key: "p99", Title: "event lag p99, ms", Digits: 1, Target: targets["p99"]},
		{Key: "max", Title: "longest event lag, ms", Digits: 1, Target: targets["max"]},
		{Key: "put p99", Title: "put p99, ms", Digits: 1},
		runner.PeakFigure, runner.PeakMappedFigure,
	}
}

func watchLagScenario() runner.Scenario {
	load := lagLoad{
		streams: 20, watches: 100, key: lagPrefix + "0",
		puts: runner.Pace{Clients: 1, PerSecond: 20, Requests: 200}, valueBytes: rpc.ValueBytes,
	}
	return runner.Scenario{
		Name: "watch-lag", Title: "2,000 watchers of one key on 20 streams, 20 puts/s",
		Headlines: []string{"p50"},
		Figures:   lagFigures("p50", report.BelowEtcd("p50")),
		Play:      func(t *runner.Trial) error { return load.measure(t, nil) },
	}
}

func stalledLagScenario() runner.Scenario {
	return runner.Scenario{
		Name: "stalled-lag", Title: "5 reading streams beside 200 stalled ones, 64 KiB values",
		Headlines: []string{"p99"},
		Figures:   lagFigures("p99", report.BelowEtcd("p99")), Play: playStalledLag,
	}
}

func playStalledLag(t *runner.Trial) error {
	stalled, err := rpc.StartReaders(t.Ctx, rpc.ReadersOrder{
		Endpoint: t.Server.Endpoint(), Connections: 20, Streams: 200, Watches: 1,
		Key: lagPrefix, End: lagEnd, Events: 1, Hold: true,
	})
	if err != nil {
		return err
	}
	defer stalled.End()
	return lagLoad{
		streams: 5, watches: 1, key: lagPrefix, end: lagEnd,
		puts: runner.Pace{Clients: 4, PerSecond: 100, Requests: 250}, valueBytes: largeValueBytes,
	}.measure(t, nil)
}

func manyStalledScenario() runner.Scenario {
	return runner.Scenario{
		Name: "many-stalled", Title: "20 healthy watchers beside 9,000 stalled streams", TroupeOnly: true,
		Headlines: []string{"max"},
		Figures: append(lagFigures("max", report.AtMost("max", manyStalledWaitTarget)),
			report.Figure{
				Key: "late wait", Title: "watcher that starts 20 MB behind: longest wait, ms",
				Target: report.AtMost("late wait", manyStalledWaitTarget),
			},
			report.Figure{Key: "late total", Title: "until it has caught up, s", Digits: 2},
		),
		Play: playManyStalled,
	}
}

func playManyStalled(t *runner.Trial) error {
	revisions, value := t.Count(manyStalledRevisions, 10), rpc.RandomValue(manyStalledValueBytes)
	err := rpc.Parallel(t.Ctx, t.Server, rpc.LoadConnections, revisions,
		func(ctx context.Context, conn *grpc.ClientConn, i int) error {
			_, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: fmt.Append(nil, historyPrefix, i), Value: value})
			return err
		})
	if err != nil {
		return err
	}
	last, err := runner.Revision(t)
	if err != nil {
		return err
	}
	var conns rpc.Connections
	defer func() { conns.Close() }()
	for range manyStalledConnections {
		conn, err := grpc.NewClient("passthrough:///"+t.Server.Endpoint(),
			grpc.WithTransportCredentials(t.Server.Credentials()),
			grpc.WithStaticStreamWindowSize(manyStalledWindow), grpc.WithStaticConnWindowSize(manyStalledWindow))
		if err != nil {
			return err
		}
		conns = append(conns, conn)
	}
	var longest, total time.Duration
	err = lagLoad{
		streams: 20, watches: 1, key: lagPrefix, end: lagEnd,
		puts: runner.Pace{Clients: 1, PerSecond: 10, Requests: 150}, valueBytes: manyStalledValueBytes,
	}.measure(t, func() (err error) {
		if err := errors.Join(stallStreams(t.Ctx, conns, last-int64(revisions)+1, last), t.Sleep(lateDelay)); err != nil {
			return err
		}
		longest, total, err = watchHistory(t, last-int64(min(lateRevisions, revisions))+1, last)
		return err
	})
	if err != nil {
		return err
	}
	t.Set("late wait", float64(longest.Milliseconds()))
	t.Set("late total", total.Seconds())
	return nil
}

// stallStreams opens a stream for each start revision on each connection, and never reads.
func stallStreams(ctx context.Context, conns rpc.Connections, first, last int64) error {
	for start := first; start <= last; start++ {
		for _, conn := range conns {
			s, err := rpc.OpenWatchStream(ctx, conn)
			if err == nil {
				err = s.Create(historyPrefix, historyEnd, start)
			}
			if err != nil && !errors.Is(err, io.EOF) { // EOF: the server has already evicted this client
				return fmt.Errorf("open a stalled stream: %w", err)
			}
		}
	}
	return nil
}

// watchHistory reads past revisions on a new connection. It returns the longest wait for events and the total time.
func watchHistory(t *runner.Trial, first, last int64) (longest, total time.Duration, err error) {
	conn, err := t.Server.Dial()
	if err != nil {
		return 0, 0, err
	}
	defer func() { _ = conn.Close() }()
	begin := time.Now()
	s, err := rpc.OpenWatchStream(t.Ctx, conn)
	if err != nil {
		return 0, 0, err
	}
	if err := s.Create(historyPrefix, historyEnd, first); err != nil {
		return 0, 0, err
	}
	deliveries, err := rpc.ReceiveAll(s.Receive, 1, first, last)
	for _, d := range deliveries {
		elapsed := d.At.Sub(begin)
		longest, total = max(longest, elapsed-total), elapsed
	}
	return longest, total, err
}
