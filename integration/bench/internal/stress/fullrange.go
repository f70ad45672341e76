package stress

import (
	"context"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
)

// Scenario (h): everything is read by many at once.
const (
	rangesKeys       = 10_000
	rangesValueBytes = 10_000
	rangesReaders    = 20
)

func rangesScenario() runner.Scenario {
	return runner.Scenario{
		Name: "h", Title: "20 full ranges of 10,000 values of 10 KB at once",
		Headlines: []string{"over"},
		Figures: []report.Figure{
			{Key: "cpu", Title: "server CPU per GB, s", Digits: 2, Target: report.ShareOfEtcd("cpu", 0.5)},
			{Key: "over", Title: "peak anonymous memory over the base, MiB", Target: report.ShareOfEtcd("over", 0.5)},
			runner.MappedFigure("over"),
			{Key: "base", Title: "anonymous memory before, MiB"},
			runner.MappedFigure("base"),
			{Key: "seconds", Title: "until all are read, s", Digits: 1},
			{Key: "p99 before", Title: "put p99 before, ms", Digits: 1},
			{Key: "p99 while", Title: "put p99 while, ms", Digits: 1},
		},
		Play: playRanges,
	}
}

func playRanges(t *runner.Trial) error {
	keys := t.Count(rangesKeys, 200)
	key := func(i int) string { return fmt.Sprintf("full/%06d", i) }
	if err := runner.LoadKeys(t, keys, key, make([]byte, rangesValueBytes), nil); err != nil {
		return err
	}
	puts, err := runner.PutProbe(t, runner.Steady, "probe/", runner.ProbeValueBytes)
	if err != nil {
		return err
	}
	quiet := time.Now()
	if err := t.Sleep(runner.BaselineTime); err != nil {
		return err
	}
	base, err := meter.ReadMemory(t.Server.Pid())
	if err != nil {
		return err
	}
	memory := meter.WatchMemory(t.Server.Pid())
	defer memory.Stop()
	cpu := t.StartCPU()
	profile := t.Profile("ranges")
	begin := time.Now()
	bytes := make([]int, rangesReaders)
	err = rpc.Parallel(t.Ctx, t.Server, rangesReaders, rangesReaders,
		func(ctx context.Context, conn *grpc.ClientConn, i int) error {
			var answer rpc.SizedAnswer
			request := &pb.RangeRequest{Key: []byte("full/"), RangeEnd: []byte("full0")}
			err := conn.Invoke(ctx, pb.KV_Range_FullMethodName, request, &answer, grpc.ForceCodecV2(rpc.RawCodec{}))
			bytes[i] = answer.Bytes
			return err
		})
	if err != nil {
		return err
	}
	end := time.Now()
	used, err := cpu()
	if err != nil {
		return err
	}
	peak, err := memory.Peak()
	if err != nil {
		return err
	}
	profile()
	timings := puts.Stop(t)
	total := 0
	for _, one := range bytes {
		if one < keys*rangesValueBytes {
			return fmt.Errorf("an answer of %d bytes is not everything", one)
		}
		total += one
	}
	t.Set("cpu", used.Seconds()/(float64(total)/1e9))
	t.SetMemory("base", base)
	t.SetMemory("over", meter.Memory{Anonymous: peak.Anonymous - base.Anonymous, Mapped: peak.Mapped - base.Mapped})
	t.Set("seconds", end.Sub(begin).Seconds())
	t.Set("p99 before", meter.Within(timings, quiet, begin).Quantile(0.99))
	t.Set("p99 while", meter.Overlapping(timings, begin, end).Quantile(0.99))
	return nil
}
