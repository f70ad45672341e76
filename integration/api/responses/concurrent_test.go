//go:build slow

package responses

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"troupe/integration/harness"
)

const (
	limit   = time.Minute
	rounds  = 18
	writers = 3
	writes  = 20 // per writer and round
)

// round is one burst of writes with every kind of reader beside it.
type round struct {
	*model
	t      *testing.T
	conn   *grpc.ClientConn
	seed   uint64
	first  int64 // the revision before the round
	last   int64 // the revision after it
	checks []func()
}

// later runs a check after the round, when the model is complete.
func (r *round) later(check func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.checks = append(r.checks, check)
}

// expect checks that got is the state at a revision of this round.
func (r *round) expect(what string, revision int64, got state) {
	r.later(func() {
		if revision < r.first || revision > r.last || got != *r.at(revision) {
			r.t.Errorf("seed %d (revisions %d to %d): %s is not the state at revision %d",
				r.seed, r.first, r.last, what, revision)
		}
	})
}

// A third of the rounds compact what no reader needs. Another third compact the newest revision, so readers may fail.
func (r *round) compacts() bool  { return r.seed%3 != 0 }
func (r *round) overtakes() bool { return r.seed%3 == 2 }

func (r *round) writer(ctx context.Context, id uint64) error {
	random := rand.New(rand.NewPCG(r.seed, id))
	compactAfter := random.IntN(writes)
	for i := range writes {
		revision, err := r.writeRandom(ctx, random)
		if err == nil && id == 0 && i == compactAfter && r.compacts() {
			if !r.overtakes() {
				revision = r.first
			}
			_, err = r.kv.Compact(ctx, &pb.CompactionRequest{Revision: revision})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *round) run() {
	ctx, cancel := context.WithTimeout(r.t.Context(), limit)
	defer cancel()
	var all sync.WaitGroup
	for id := range uint64(writers) {
		all.Go(func() {
			if err := r.writer(ctx, id); err != nil {
				r.t.Errorf("seed %d: writer: %v", r.seed, err)
			}
		})
	}
	for name, read := range map[string]func(context.Context) error{
		"Range": r.list, "RangeStream": r.listStream, "Txn": r.txn, "HashKV": r.hash, "Snapshot": r.snapshot,
		"Observe": r.observe,
	} {
		all.Go(func() {
			if err := read(ctx); err != nil && (!r.overtakes() || !errors.Is(err, rpctypes.ErrGRPCCompacted)) {
				r.t.Errorf("seed %d: %s: %v", r.seed, name, err)
			}
		})
	}
	all.Wait()
	for _, check := range r.checks {
		check()
	}
}

func TestResponses_EqualTheModelAtTheirRevision(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd's Observe may report a later revision than its value's")
	s := harness.Start(t, harness.Options{Args: []string{"--unsafe-no-fsync"}})
	// A small, fixed window makes the server wait in the middle of a stream.
	conn, err := grpc.NewClient("passthrough:///"+s.Endpoint(), grpc.WithStaticStreamWindowSize(64<<10),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	m, random, revision := newModel(pb.NewKVClient(s.Conn(t))), rand.New(rand.NewPCG(1, 1)), int64(0)
	var batch []*mvccpb.KeyValue
	for i := range keyCount {
		if batch = append(batch, randomPut(random, i)); i%100 == 0 || i == keyCount-1 {
			if revision, err = m.write(harness.Context(t, limit), batch...); err != nil {
				t.Fatal(err)
			}
			batch = nil
		}
	}
	for seed := uint64(0); seed < rounds && !t.Failed(); seed++ {
		// listStream adds one write.
		r := &round{model: m, t: t, conn: conn, seed: seed, first: revision, last: revision + writers*writes + 1}
		r.run()
		revision = r.last
	}
}
