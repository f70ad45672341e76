package stress

import (
	"context"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
)

// Scenario (h): everything is read by many at once. It is a load for the compiler's profile.
const (
	rangesKeys       = 10_000
	rangesValueBytes = 10_000
	rangesReaders    = 20
)

func rangesScenario() runner.Scenario {
	return runner.Scenario{
		Name: "h", Title: "20 full ranges of 10,000 values of 10 KB at once",
		Headlines: []string{"cpu"},
		Figures: []report.Figure{
			{Key: "cpu", Title: "server CPU per GB, s", Digits: 2, Target: report.ShareOfEtcd("cpu", 0.5)},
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
	cpu := t.StartCPU()
	profile := t.Profile("ranges")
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
	used, err := cpu()
	if err != nil {
		return err
	}
	profile()
	puts.Stop(t)
	total := 0
	for _, one := range bytes {
		if one < keys*rangesValueBytes {
			return fmt.Errorf("an answer of %d bytes is not everything", one)
		}
		total += one
	}
	t.Set("cpu", used.Seconds()/(float64(total)/1e9))
	return nil
}
