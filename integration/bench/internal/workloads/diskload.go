package workloads

import (
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
)

// Scenarios whose results depend mostly on the disk.
const (
	largeValueBytes   = 64 << 10
	afterDefragKeys   = 60_400
	afterDefragWindow = 3 * time.Second
	downloadKeys      = 45_300
)

// afterDefragPace has enough clients for a single stall, which delays one put of each, to show in the p99.
var afterDefragPace = runner.Pace{Clients: 20, PerSecond: 400}

func largePutsScenario(name, rate, headline string, full runner.Pace) runner.Scenario {
	return runner.Scenario{
		Name: name, Title: "4 writers of 64 KiB values on a fresh member, " + rate,
		Headlines: []string{headline},
		Figures: []report.Figure{
			{Key: "rate", Title: "puts per second", Better: report.Higher},
			{Key: "p50", Title: "put p50, ms", Digits: 1},
			{Key: "p99", Title: "put p99, ms", Digits: 1, Target: report.BelowEtcd("p99")},
			{Key: "max", Title: "longest put, ms", Digits: 1},
			runner.PeakFigure, runner.PeakMappedFigure,
		},
		Play: func(t *runner.Trial) error {
			at := full
			at.Requests = t.Count(at.Requests, 2)
			return t.Measured(func() error {
				begin := time.Now()
				puts, err := logPuts(t, at, largeValueBytes)
				t.Set("rate", float64(len(puts))/time.Since(begin).Seconds())
				t.SetLatencies(puts.Latencies())
				return err
			})
		},
	}
}

func afterDefragScenario() runner.Scenario {
	return runner.Scenario{
		Name: "after-defrag", Title: "puts in the 3 s after defragmenting 620 MB to 125 MB",
		Headlines: []string{"max during"},
		Figures: []report.Figure{
			{Key: "size", Title: "database before, MB", Better: report.Neither},
			{Key: "size after", Title: "database after, MB", Better: report.Neither},
			{Key: "seconds", Title: "defragmentation, s", Digits: 2},
			{Key: "max during", Title: "longest put during it, ms", Digits: 1},
			{Key: "p99", Title: "put p99 after it, ms", Digits: 1, Target: report.BelowEtcd("p99")},
			{Key: "max", Title: "longest put after it, ms", Digits: 1},
			runner.PeakFigure, runner.PeakMappedFigure, runner.FailedFigure,
		},
		Play: playAfterDefrag,
	}
}

func playAfterDefrag(t *runner.Trial) error {
	keys := t.Count(afterDefragKeys, 100)
	kept := keys / 5
	if err := runner.LoadBulk(t, keys); err != nil {
		return err
	}
	err := t.WithConn(func(conn *grpc.ClientConn) error {
		kv := pb.NewKVClient(conn)
		deleted, err := kv.DeleteRange(t.Ctx,
			&pb.DeleteRangeRequest{Key: runner.BulkKey(kept), RangeEnd: []byte(runner.BulkEnd)})
		if err != nil {
			return err
		}
		return rpc.Compact(t.Ctx, kv, deleted.Header.Revision)
	})
	if err := errors.Join(err, t.Sleep(runner.SettleTime), t.SetSize("size")); err != nil {
		return err
	}
	return t.Measured(func() error {
		puts, err := runner.PutProbe(t, afterDefragPace, "probe/", runner.ProbeValueBytes)
		if err != nil {
			return err
		}
		begin := time.Now()
		err = t.Defragment()
		end := time.Now()
		err = errors.Join(err, t.Sleep(afterDefragWindow))
		timings := puts.Stop(t)
		t.Set("seconds", end.Sub(begin).Seconds())
		t.Set("max during", meter.Overlapping(timings, begin, end).Quantile(1))
		t.SetLatencies(meter.Within(timings, end, time.Now()))
		return errors.Join(err, t.SetSize("size after"), runner.CountKeys(t, runner.BulkPrefix, runner.BulkEnd, kept))
	})
}

func downloadScenario() runner.Scenario {
	return runner.Scenario{
		Name: "snapshot-download", Title: "download of a 465 MB snapshot",
		Headlines: []string{"seconds"},
		Figures: []report.Figure{
			{Key: "size", Title: "snapshot size, MB", Better: report.Neither},
			{Key: "seconds", Title: "download, s", Digits: 2, Target: report.BelowEtcd("seconds")},
			{Key: "cpu", Title: "server CPU, s", Digits: 2},
			runner.PeakFigure, runner.PeakMappedFigure,
		},
		Play: playDownload,
	}
}

func playDownload(t *runner.Trial) error {
	keys := t.Count(downloadKeys, 100)
	if err := errors.Join(runner.LoadBulk(t, keys), t.Sleep(runner.SettleTime)); err != nil {
		return err
	}
	return t.WithConn(func(conn *grpc.ClientConn) error {
		return t.Measured(func() error {
			cpu := t.StartCPU()
			begin := time.Now()
			stream, err := pb.NewMaintenanceClient(conn).Snapshot(t.Ctx, &pb.SnapshotRequest{})
			if err != nil {
				return err
			}
			size, err := rpc.VerifySnapshot(stream.Recv)
			if err != nil {
				return err
			}
			if size < keys*runner.BulkValueBytes {
				return fmt.Errorf("a snapshot of %d bytes cannot hold %d keys", size, keys)
			}
			t.Set("seconds", time.Since(begin).Seconds())
			t.Set("size", float64(size)/meter.Megabyte)
			used, err := cpu()
			t.Set("cpu", used.Seconds())
			return err
		})
	})
}
