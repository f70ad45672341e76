package ordinary

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/pipeline"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
)

const (
	// objects are written in turn. At the highest rate a key's next write comes after callLimit, so none overlap.
	objects    = 10_000
	valueBytes = 1 << 10
	callLimit  = 7 * time.Second
	// objectsPerTransaction is for the first write of all objects.
	objectsPerTransaction = 100

	prefix, prefixEnd = "/registry/minions/", "/registry/minions0"
)

// load is one API server for each member. Each has one connection, and one watch of all objects.
type load struct {
	conns []*pipeline.Paced
	value []byte
	// written counts the writes that run has started.
	written int

	// mu guards all below.
	mu sync.Mutex
	// revisions are the objects' last revisions.
	revisions []int64
	// owed counts the responses and events that have yet to arrive.
	owed          int
	writes, reads meter.Latencies
	failure       error
}

// startLoad writes all objects, and opens the watches.
func startLoad(ctx context.Context, cluster runner.Cluster, leader *grpc.ClientConn) (*load, error) {
	l := &load{value: rpc.RandomValue(valueBytes)}
	if err := l.create(ctx, leader); err != nil {
		return nil, err
	}
	watch := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{
		Key: []byte(prefix), RangeEnd: []byte(prefixEnd), StartRevision: l.revisions[objects-1] + 1,
	}}}
	for _, member := range cluster {
		conn, err := pipeline.DialPacedTLS(ctx, member.Endpoint(), member.TLS, callLimit)
		if err != nil {
			l.close()
			return nil, err
		}
		l.conns = append(l.conns, conn)
		conn.Stream(pb.Watch_Watch_FullMethodName, watch, watcher{l})
		conn.Flush()
	}
	return l, nil
}

func (l *load) create(ctx context.Context, leader *grpc.ClientConn) error {
	for len(l.revisions) < objects {
		txn := &pb.TxnRequest{}
		for i := range objectsPerTransaction {
			txn.Success = append(txn.Success, rpc.PutOp(objectKey(len(l.revisions)+i), l.value))
		}
		r, err := pb.NewKVClient(leader).Txn(ctx, txn)
		if err != nil {
			return err
		}
		l.revisions = append(l.revisions, slices.Repeat([]int64{r.GetHeader().GetRevision()}, objectsPerTransaction)...)
	}
	return nil
}

func objectKey(object int) []byte { return fmt.Appendf(nil, "%snode-%05d", prefix, object) }

func (l *load) close() {
	for _, conn := range l.conns {
		conn.Close()
	}
}

// run starts writes at this rate, and as many reads, whether or not earlier ones have ended. The gaps are random, as
// between independent clients, and follow from the seed. It returns when every response and event has arrived.
func (l *load) run(ctx context.Context, rate int, length time.Duration, seed uint64) (
	writes, reads meter.Latencies, err error) {
	random := rand.New(rand.NewPCG(seed, uint64(rate)))
	begin := time.Now()
	calls := int(2 * float64(rate) * length.Seconds())
	moments := make([]time.Duration, calls)
	for i := range moments {
		moments[i] = time.Duration(random.Int64N(int64(length)))
	}
	slices.Sort(moments)
	order := random.Perm(calls)
	for i, moment := range moments {
		if ctx.Err() != nil {
			return nil, nil, ctx.Err()
		}
		time.Sleep(time.Until(begin.Add(moment)))
		conn := l.conns[random.IntN(len(l.conns))]
		if order[i]%2 == 0 {
			l.write(conn)
		} else {
			l.read(conn, random.IntN(objects))
		}
		conn.Flush()
	}
	time.Sleep(time.Until(begin.Add(length)))
	return l.finish()
}

// write sends the transaction with which Kubernetes updates an object.
func (l *load) write(conn *pipeline.Paced) {
	object := l.written % objects
	l.written++
	l.mu.Lock()
	l.owed += 1 + len(l.conns)
	revision := l.revisions[object]
	l.mu.Unlock()
	key := objectKey(object)
	unchanged := &pb.Compare{Key: key, Target: pb.Compare_MOD}
	unchanged.TargetUnion = &pb.Compare_ModRevision{ModRevision: revision}
	conn.Call(pb.KV_Txn_FullMethodName, &pb.TxnRequest{
		Compare: []*pb.Compare{unchanged},
		Success: []*pb.RequestOp{rpc.PutOp(key, l.value)},
		Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: key}}}},
	}, &write{call{l, time.Now()}, object})
}

func (l *load) read(conn *pipeline.Paced, object int) {
	l.mu.Lock()
	l.owed++
	revision := l.revisions[object]
	l.mu.Unlock()
	conn.Call(pb.KV_Range_FullMethodName, &pb.RangeRequest{Key: objectKey(object)}, &read{call{l, time.Now()}, revision})
}

// finish waits for what is owed, and takes the latencies.
func (l *load) finish() (writes, reads meter.Latencies, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for deadline := time.Now().Add(callLimit); l.owed > 0 && l.failure == nil && time.Now().Before(deadline); {
		l.mu.Unlock()
		time.Sleep(time.Millisecond)
		l.mu.Lock()
	}
	if l.failure == nil && l.owed != 0 {
		l.failure = fmt.Errorf("%d responses or events are missing", l.owed)
	}
	writes, reads = l.writes, l.reads
	l.writes, l.reads = nil, nil
	slices.Sort(writes)
	slices.Sort(reads)
	return writes, reads, l.failure
}

// call is what writes and reads share as a pipeline.Receiver.
type call struct {
	load *load
	sent time.Time
}

func (c *call) end(latencies *meter.Latencies, err error) {
	took := time.Since(c.sent)
	c.load.mu.Lock()
	defer c.load.mu.Unlock()
	c.load.owed--
	*latencies = append(*latencies, took)
	if c.load.failure == nil {
		c.load.failure = err
	}
}

type write struct {
	call
	object int
}

func (w *write) Message(data []byte) error {
	var r pb.TxnResponse
	if err := proto.Unmarshal(data, &r); err != nil {
		return err
	}
	if !r.GetSucceeded() {
		return errors.New("a write's guard has failed")
	}
	w.load.mu.Lock()
	defer w.load.mu.Unlock()
	w.load.revisions[w.object] = r.GetHeader().GetRevision()
	return nil
}

func (w *write) End(err error) { w.end(&w.load.writes, err) }

type read struct {
	call
	// revision is that of the object's last acknowledged write.
	revision int64
}

func (r *read) Message(data []byte) error {
	var response pb.RangeResponse
	if err := proto.Unmarshal(data, &response); err != nil {
		return err
	}
	if len(response.GetKvs()) != 1 || response.GetKvs()[0].GetModRevision() < r.revision {
		return errors.New("a read has missed an acknowledged write")
	}
	return nil
}

func (r *read) End(err error) { r.end(&r.load.reads, err) }

type watcher struct{ load *load }

func (w watcher) Message(data []byte) error {
	var r pb.WatchResponse
	if err := proto.Unmarshal(data, &r); err != nil {
		return err
	}
	w.load.mu.Lock()
	defer w.load.mu.Unlock()
	w.load.owed -= len(r.GetEvents())
	return nil
}

// End does nothing: the events that an ended watch misses stay owed.
func (watcher) End(error) {}
