package stress

import (
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/runner"
)

// Scenario (c): defragmentation of a large file.
const (
	defragmentKeys       = 540_000
	defragmentValueBytes = 1 << 10
	// defragmentDeleted is one of how many keys is deleted before, so that there is something to give back.
	defragmentDeleted = 10
	// defragmentMoreMax is how much longer than before a put or a renewal may take, in ms.
	defragmentMoreMax = 100
)

// renewalPace is a tenth of a second for each of the leases.
var renewalPace = runner.Pace{Clients: 8, PerSecond: 80}

func defragmentScenario() runner.Scenario {
	return runner.Scenario{
		Name: "c", Title: "defragmentation of 600 MB",
		Headlines: []string{"put while"},
		Figures: []report.Figure{
			{Key: "file", Title: "size of the file before, MiB", Digits: 0, Better: report.Neither},
			{Key: "put before", Title: "longest put before, ms", Digits: 1},
			{
				Key: "put while", Title: "longest put meanwhile, ms", Digits: 1,
				Target: report.AboveBefore("put while", "put before", defragmentMoreMax),
			},
			{Key: "renewal before", Title: "longest renewal before, ms", Digits: 1},
			{
				Key: "renewal while", Title: "longest renewal while, ms", Digits: 1,
				Target: report.AboveBefore("renewal while", "renewal before", defragmentMoreMax),
			},
			{Key: "seconds", Title: "duration, s", Digits: 1},
		},
		Play: playDefragment,
	}
}

func playDefragment(t *runner.Trial) error {
	keys := t.Count(defragmentKeys, 1000)
	key := func(i int) string { return fmt.Sprintf("data/%07d", i) }
	if err := runner.LoadKeys(t, keys, key, make([]byte, defragmentValueBytes), nil); err != nil {
		return err
	}
	conn, err := t.Server.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	kv, maintenance := pb.NewKVClient(conn), pb.NewMaintenanceClient(conn)
	deleted, err := kv.DeleteRange(t.Ctx, &pb.DeleteRangeRequest{
		Key: []byte(key(0)), RangeEnd: []byte(key(keys / defragmentDeleted)),
	})
	if err != nil {
		return err
	}
	compact := &pb.CompactionRequest{Revision: deleted.Header.Revision, Physical: true}
	if _, err := kv.Compact(t.Ctx, compact); err != nil {
		return err
	}
	status, err := maintenance.Status(t.Ctx, &pb.StatusRequest{})
	if err != nil {
		return err
	}
	t.Set("file", float64(status.DbSize)/(1<<20))
	t.Note("%d keys loaded, the file has %d MiB", keys, status.DbSize>>20)
	return beside(t, "defragment", func() error {
		_, err := maintenance.Defragment(t.Ctx, &pb.DefragmentRequest{})
		return err
	}, func(puts, renewals sides) {
		t.Set("put before", puts.before.Quantile(1))
		t.Set("put while", puts.while.Quantile(1))
		t.Set("renewal before", renewals.before.Quantile(1))
		t.Set("renewal while", renewals.while.Quantile(1))
	})
}

// sides are the latencies of one kind of request before and during some work.
type sides struct{ before, while meter.Latencies }

// beside measures puts and renewals in a calm time and then while work runs; the figure "seconds" is its duration.
func beside(t *runner.Trial, name string, work func() error, report func(puts, renewals sides)) error {
	puts, err := runner.PutProbe(t, runner.Steady, "probe/", runner.ProbeValueBytes)
	if err != nil {
		return err
	}
	renewals, err := runner.RenewalProbe(t, renewalPace)
	if err != nil {
		return err
	}
	quiet := time.Now()
	if err := t.Sleep(runner.BaselineTime); err != nil {
		return err
	}
	profile := t.Profile(name)
	begin := time.Now()
	if err := work(); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	end := time.Now()
	profile()
	t.Set("seconds", end.Sub(begin).Seconds())
	split := func(all []meter.Timing) sides {
		return sides{meter.Within(all, quiet, begin), meter.Overlapping(all, begin, end)}
	}
	report(split(puts.Stop(t)), split(renewals.Stop(t)))
	return nil
}
