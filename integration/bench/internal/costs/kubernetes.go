package costs

import (
	"context"
	"fmt"
	"math/rand/v2"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
)

// resources has the proportions of the scenario with 30,000 nodes. Kubernetes compacts every five minutes, and the
// counts are for each 1,000 updates in that time.
var resources = []struct {
	name                         string
	valueBytes, objects, updates int
}{
	{name: "leases", valueBytes: 500, objects: 18, updates: 527},
	{name: "pods", valueBytes: 10_000, objects: 280, updates: 263},
	{name: "events", valueBytes: 700, objects: 2570, updates: 210},
}

// compactKubernetes removes the versions that one interval of updates has replaced. Those of the next interval stay, as
// do all objects, so most records remain.
func compactKubernetes(t *trial) error {
	random := rand.New(rand.NewPCG(1, 1))
	var objects, updates []*pb.PutRequest
	for _, r := range resources {
		value := rpc.RandomValue(r.valueBytes)
		puts := make([]*pb.PutRequest, r.objects*t.units)
		for i := range puts {
			puts[i] = &pb.PutRequest{Key: fmt.Appendf(nil, "/registry/%s/default/%08d", r.name, i), Value: value}
		}
		objects = append(objects, puts...)
		for range r.updates * t.units {
			updates = append(updates, puts[random.IntN(len(puts))])
		}
	}
	if err := t.putShuffled(objects, random); err != nil {
		return err
	}
	if err := t.putShuffled(updates, random); err != nil {
		return err
	}
	revision, err := runner.Revision(t.Trial)
	if err != nil {
		return err
	}
	if err := t.putShuffled(updates, random); err != nil {
		return err
	}
	return t.measureCompaction(revision)
}

// putShuffled mixes the resources' records in the database.
func (t *trial) putShuffled(puts []*pb.PutRequest, random *rand.Rand) error {
	order := random.Perm(len(puts))
	put := func(ctx context.Context, conn *grpc.ClientConn, i int) error {
		_, err := pb.NewKVClient(conn).Put(ctx, puts[order[i]])
		return err
	}
	return rpc.Parallel(t.Ctx, t.Server, runner.LoadClients, len(puts), put)
}
