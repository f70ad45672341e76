package largedb

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
)

const (
	// UnreadName selects UnreadScenario.
	UnreadName = "unread"

	// Each of the three steps has unreadKeys of its own. Together they fit into a cache of 128 MiB.
	unreadKeys       = 30_000
	unreadValueBytes = 1024
	unreadPageKeys   = 500
	// unreadWrites are few enough that most of them need a page which no earlier one has read.
	unreadWrites  = 2000
	unreadWriters = 16
)

// UnreadScenario measures the first use of values that have been written and never read. It shows what a member gains
// by caching them, and what memory that takes.
func UnreadScenario() runner.Scenario {
	return runner.Scenario{
		Name: UnreadName, Title: "the first use of 90 MB of written values", Play: playUnread,
		Headlines: []string{"list", "compare p99", "previous p99", runner.PeakKey},
		Figures: []report.Figure{
			{Key: "list", Title: "first list of 30 MB, ms"},
			{Key: "compare p50", Title: "cold disk: write that compares a value, p50 ms", Digits: 1},
			{Key: "compare p99", Title: "cold disk: write that compares a value, p99 ms", Digits: 1},
			{Key: "previous p50", Title: "cold disk: put with prev_kv, p50 ms", Digits: 1},
			{Key: "previous p99", Title: "cold disk: put with prev_kv, p99 ms", Digits: 1},
			runner.PeakFigure, runner.PeakMappedFigure,
		},
	}
}

// unreadTrial has three times keys keys, all with the same value.
type unreadTrial struct {
	*runner.Trial
	kv    pb.KVClient
	keys  int
	value []byte
}

func playUnread(base *runner.Trial) error {
	t := unreadTrial{Trial: base, keys: base.Count(unreadKeys, unreadWrites), value: rpc.RandomValue(unreadValueBytes)}
	key := func(i int) string { return string(runner.BulkKey(i)) }
	if err := runner.LoadRevisions(base, 3*t.keys, key, t.value); err != nil {
		return err
	}
	if err := t.Sleep(runner.WorkBehind); err != nil {
		return err
	}
	return t.WithConn(func(conn *grpc.ClientConn) error {
		t.kv = pb.NewKVClient(conn)
		return t.Measured(t.timeSteps)
	})
}

func (t unreadTrial) timeSteps() error {
	begin := time.Now()
	if err := listAll(t.Trial, t.kv, t.keys, unreadPageKeys); err != nil {
		return err
	}
	t.Set("list", float64(time.Since(begin).Milliseconds()))
	if err := t.timeColdWrites("compare", t.keys, t.compareAndPut); err != nil {
		return err
	}
	return t.timeColdWrites("previous", 2*t.keys, t.putWithPrevious)
}

// timeColdWrites takes the database's pages from the running member, and then writes random keys from first on.
func (t unreadTrial) timeColdWrites(name string, first int, write func(key []byte) error) error {
	if err := t.Sleep(runner.WorkBehind); err != nil {
		return err
	}
	if err := evictMapped(t.Server.Pid(), databasePath(t.Trial)); err != nil {
		return err
	}
	order := rand.New(rand.NewPCG(1, 1)).Perm(t.keys)
	took := make(meter.Latencies, unreadWrites)
	var writers errgroup.Group
	writers.SetLimit(unreadWriters)
	for i := range took {
		writers.Go(func() error {
			begin := time.Now()
			err := write(runner.BulkKey(first + order[i]))
			took[i] = time.Since(begin)
			return err
		})
	}
	if err := writers.Wait(); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	slices.Sort(took)
	t.Set(name+" p50", took.Quantile(0.5))
	t.Set(name+" p99", took.Quantile(0.99))
	return nil
}

func (t unreadTrial) compareAndPut(key []byte) error {
	unchanged := &pb.Compare{Key: key, Target: pb.Compare_VALUE, TargetUnion: &pb.Compare_Value{Value: t.value}}
	response, err := t.kv.Txn(t.Ctx, &pb.TxnRequest{
		Compare: []*pb.Compare{unchanged}, Success: []*pb.RequestOp{rpc.PutOp(key, t.value)},
	})
	if err == nil && !response.Succeeded {
		return errors.New("the key has another value")
	}
	return err
}

func (t unreadTrial) putWithPrevious(key []byte) error {
	response, err := t.kv.Put(t.Ctx, &pb.PutRequest{Key: key, Value: t.value, PrevKv: true})
	if err == nil && !slices.Equal(response.PrevKv.GetValue(), t.value) {
		return errors.New("the response lacks the previous value")
	}
	return err
}
