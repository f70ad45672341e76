package workloads

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"

	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
)

// Closed-loop mixes of reads and writes.
const (
	smallKeys       = 10_000
	smallValueBytes = 256
	smallClients    = 100
	smallOperations = 100_000
	smallPeakTarget = 100 // MiB, kubeadm's memory request for etcd

	objectPrefix, objectEnd        = "/registry/pods/", "/registry/pods0"
	objectBytesMin, objectBytesMax = 1 << 10, 4 << 10
	kubernetesObjects              = 20_000
	kubernetesClients              = 32
	kubernetesOperations           = 20_000
	kubernetesCPUTarget            = 0.4
	pageKeys                       = 500

	fieldRangeKVs, fieldRangeCount = 2, 4
)

// measureMix runs n operations and records their rate and CPU. The random source of each depends only on its number.
func measureMix(
	t *runner.Trial, clients, n int, operate func(context.Context, *grpc.ClientConn, *rand.Rand) error,
) error {
	if err := t.Sleep(runner.WorkBehind); err != nil {
		return err
	}
	return t.Measured(func() error {
		cpu := t.StartCPU()
		begin := time.Now()
		err := rpc.Parallel(t.Ctx, t.Server, clients, n, func(ctx context.Context, conn *grpc.ClientConn, i int) error {
			return operate(ctx, conn, rand.New(rand.NewPCG(1, uint64(i))))
		})
		t.Set("rate", float64(n)/time.Since(begin).Seconds())
		if err := errors.Join(err, t.Sleep(runner.WorkBehind)); err != nil {
			return err
		}
		used, err := cpu()
		t.Set("cpu", float64(used.Microseconds())/float64(n))
		return err
	})
}

func smallRequestsScenario() runner.Scenario {
	return runner.Scenario{
		Name: "small-requests", Title: "small puts and ranges from 100 clients",
		Headlines: []string{"rate"},
		Figures: []report.Figure{
			{Key: "rate", Title: "operations per second", Better: report.Higher},
			{Key: "cpu", Title: "server CPU per operation, us", Digits: 1},
			{Key: runner.PeakKey, Title: runner.PeakFigure.Title, Target: report.AtMost(runner.PeakKey, smallPeakTarget)},
			runner.PeakMappedFigure,
		},
		Play: playSmallRequests,
	}
}

func playSmallRequests(t *runner.Trial) error {
	keys, value := t.Count(smallKeys, 100), rpc.RandomValue(smallValueBytes)
	name := func(i int) string { return fmt.Sprintf("small/%05d", i) }
	if err := runner.LoadKeys(t, keys, name, value, nil); err != nil {
		return err
	}
	operate := func(ctx context.Context, conn *grpc.ClientConn, random *rand.Rand) error {
		kv, key := pb.NewKVClient(conn), []byte(name(random.IntN(keys)))
		if random.IntN(2) == 0 {
			return expectValue(ctx, kv, key, value)
		}
		_, err := kv.Put(ctx, &pb.PutRequest{Key: key, Value: value})
		return err
	}
	return measureMix(t, smallClients, t.Count(smallOperations, 100), operate)
}

func expectValue(ctx context.Context, kv pb.KVClient, key, value []byte) error {
	r, err := kv.Range(ctx, &pb.RangeRequest{Key: key})
	if err == nil && (len(r.Kvs) != 1 || !bytes.Equal(r.Kvs[0].Value, value)) {
		return fmt.Errorf("%s does not have the value that was written", key)
	}
	return err
}

func kubernetesScenario() runner.Scenario {
	return runner.Scenario{
		Name: "kubernetes-mix", Title: "20,000 objects of 1-4 KiB: guarded writes, gets, 10 % list pages of 500",
		Headlines: []string{"rate"},
		Figures: []report.Figure{
			{Key: "rate", Title: "operations per second", Better: report.Higher},
			{Key: "cpu", Title: "server CPU per operation, us", Digits: 1,
				Target: report.ShareOfEtcd("cpu", kubernetesCPUTarget)},
			runner.PeakFigure, runner.PeakMappedFigure,
		},
		Play: playKubernetes,
	}
}

func playKubernetes(t *runner.Trial) error {
	objects := make([]object, t.Count(kubernetesObjects, 2*pageKeys))
	content, sizes := rpc.RandomValue(objectBytesMax), rand.New(rand.NewPCG(1, 1))
	for i := range objects {
		objects[i].key = fmt.Appendf(nil, "%snamespace-%03d/pod-%08d", objectPrefix, i/200, i)
		objects[i].value = content[:objectBytesMin+sizes.IntN(objectBytesMax-objectBytesMin)]
	}
	order := sizes.Perm(len(objects)) // neighbouring keys are not neighbouring revisions
	create := func(ctx context.Context, conn *grpc.ClientConn, i int) error {
		return objects[order[i]].write(ctx, conn)
	}
	if err := rpc.Parallel(t.Ctx, t.Server, runner.LoadClients, len(objects), create); err != nil {
		return err
	}
	operate := func(ctx context.Context, conn *grpc.ClientConn, random *rand.Rand) error {
		i := random.IntN(len(objects))
		switch percent := random.IntN(100); {
		case percent < 10:
			i -= i % pageKeys
			return listPage(ctx, conn, objects[i].key, len(objects)-i)
		case percent < 60:
			return objects[i].write(ctx, conn)
		default:
			return expectValue(ctx, pb.NewKVClient(conn), objects[i].key, objects[i].value)
		}
	}
	return measureMix(t, kubernetesClients, t.Count(kubernetesOperations, 100), operate)
}

// object is a Kubernetes object. Its writers take turns, so every guard must hold.
type object struct {
	key, value []byte
	mu         sync.Mutex
	revision   int64
}

// write sends kube-apiserver's update: put if the revision is unchanged, else get.
func (o *object) write(ctx context.Context, conn *grpc.ClientConn) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	r, err := pb.NewKVClient(conn).Txn(ctx, &pb.TxnRequest{
		Compare: []*pb.Compare{{
			Key: o.key, Target: pb.Compare_MOD, TargetUnion: &pb.Compare_ModRevision{ModRevision: o.revision},
		}},
		Success: []*pb.RequestOp{rpc.PutOp(o.key, o.value)},
		Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: o.key}}}},
	})
	if err != nil {
		return err
	}
	if !r.Succeeded {
		return fmt.Errorf("the guarded write of %s at revision %d failed", o.key, o.revision)
	}
	o.revision = r.Header.Revision
	return nil
}

// listPage reads the page that starts at a key, with that many objects remaining.
func listPage(ctx context.Context, conn *grpc.ClientConn, from []byte, remaining int) error {
	var page pageAnswer
	request := &pb.RangeRequest{Key: from, RangeEnd: []byte(objectEnd), Limit: pageKeys}
	if err := conn.Invoke(ctx, pb.KV_Range_FullMethodName, request, &page, grpc.ForceCodecV2(rpc.RawCodec{})); err != nil {
		return err
	}
	if want := (pageAnswer{keys: min(pageKeys, remaining), count: remaining}); page != want {
		return fmt.Errorf("page at %s: %+v, want %+v", from, page, want)
	}
	return nil
}

// pageAnswer counts the keys of a range response without decoding them.
type pageAnswer struct{ keys, count int }

func (a *pageAnswer) Take(data mem.BufferSlice) error {
	buffer := data.MaterializeToBuffer(mem.DefaultBufferPool())
	defer buffer.Free()
	return rpc.EachField(buffer.ReadOnlyData(), func(number protowire.Number, value uint64, _ []byte) error {
		switch number {
		case fieldRangeKVs:
			a.keys++
		case fieldRangeCount:
			a.count = int(value)
		}
		return nil
	})
}
