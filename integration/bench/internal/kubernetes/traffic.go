package kubernetes

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
)

const (
	// writeLimit is how long a write may wait to be sent, and then for its response.
	writeLimit = 10 * time.Second
	// writeWindow bounds the requests in flight to the writes of that much time.
	writeWindow = 250 * time.Millisecond
	// writeTick is the resolution of the schedule. A timer for each write would cost the servers' cores too much.
	writeTick = 2 * time.Millisecond

	fieldKVValue = 5
)

var errNotSent = fmt.Errorf("not sent within %v", writeLimit)

// recorder collects durations from many goroutines.
type recorder struct {
	mu  sync.Mutex
	all []time.Duration
}

func (r *recorder) add(d ...time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all = append(r.all, d...)
}

// since returns the durations that were added after the first n.
func (r *recorder) since(n int) meter.Latencies {
	r.mu.Lock()
	l := slices.Clone(r.all[n:])
	r.mu.Unlock()
	slices.Sort(l)
	return l
}

// traffic is the writes and watches of all API servers. Writes fall due by the clock, whatever the servers do, and
// their latency and their events' lag count from then.
type traffic struct {
	begin time.Time
	// ended is closed once end is set. No write is due after end.
	ended             chan struct{}
	end               time.Time
	cancel            context.CancelFunc
	conns             rpc.Connections
	writers, watchers sync.WaitGroup
	feeds             []*feed

	writes, lags         recorder
	written, bytes, lost atomic.Int64
	failed               atomic.Int64
	firstFailure         atomic.Pointer[error]
}

// feed is the traffic of one resource.
type feed struct {
	*resource
	scheduled, written atomic.Int64
	// received counts the events of each watch.
	received []atomic.Int64
}

// startTraffic spreads the API servers over the members. Like kube-apiserver, each has a connection per resource.
func (k *kubeRun) startTraffic(members runner.Cluster) (*traffic, error) {
	ctx, cancel := context.WithCancel(k.Ctx)
	f := &traffic{cancel: cancel, ended: make(chan struct{})}
	for _, r := range k.resources {
		one := &feed{resource: r}
		if r.watched {
			one.received = make([]atomic.Int64, k.size.apiServers)
		}
		f.feeds = append(f.feeds, one)
		for server := range k.size.apiServers {
			conn, err := members[server%len(members)].Dial()
			if err == nil {
				f.conns = append(f.conns, conn)
				err = f.connect(ctx, conn, one, server)
			}
			if err != nil {
				f.close()
				return nil, err
			}
		}
	}
	f.begin = time.Now()
	for i, one := range f.feeds {
		conns := f.conns[i*k.size.apiServers:][:k.size.apiServers]
		for client := range max(one.writesIn(writeWindow), len(conns)) {
			f.writers.Go(func() { f.write(ctx, pb.NewKVClient(conns.At(client)), one, &k.revision) })
		}
	}
	return f, nil
}

// connect waits until the member is up to date, and starts the API server's watch if the resource has one.
func (f *traffic) connect(ctx context.Context, conn *grpc.ClientConn, one *feed, server int) error {
	if err := awaitCurrent(ctx, conn); err != nil || !one.watched {
		return err
	}
	stream, err := rpc.OpenWatchStream(ctx, conn)
	if err != nil {
		return err
	}
	create := &pb.WatchCreateRequest{Key: []byte(one.prefix), RangeEnd: []byte(one.rangeEnd()), PrevKv: true}
	request := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}
	if err := stream.Stream.SendMsg(request); err != nil {
		return err
	}
	if a, err := stream.Receive(); err != nil || !a.Created || a.Canceled {
		return errors.Join(fmt.Errorf("the watch of %s was not created", one.prefix), err)
	}
	f.watchers.Go(func() {
		var events eventLags
		for stream.Stream.RecvMsg(&events) == nil {
			f.lags.add(events...)
			one.received[server].Add(int64(len(events)))
		}
	})
	return nil
}

// write is one client. It takes the next write of the schedule, waits until that is due, and sends it.
func (f *traffic) write(ctx context.Context, kv pb.KVClient, one *feed, latest *atomic.Int64) {
	value, timer := rpc.RandomValue(one.valueBytes), time.NewTimer(0)
	for ctx.Err() == nil {
		offset := time.Duration(float64(one.scheduled.Add(1)-1) / one.perSecond * float64(time.Second))
		due := f.begin.Add(offset.Truncate(writeTick))
		timer.Reset(time.Until(due))
		select {
		case <-timer.C:
		case <-ctx.Done():
			return
		case <-f.ended:
			if due.After(f.end) {
				return
			}
		}
		revision, err := int64(0), errNotSent
		if time.Since(due) < writeLimit {
			binary.BigEndian.PutUint64(value, uint64(due.UnixNano()))
			revision, err = one.update(ctx, kv, value)
		}
		f.writes.add(time.Since(due))
		if err != nil {
			f.fail(err)
			continue
		}
		for seen := latest.Load(); seen < revision && !latest.CompareAndSwap(seen, revision); {
			seen = latest.Load()
		}
		one.written.Add(1)
		f.written.Add(1)
		f.bytes.Add(int64(len(value)))
	}
}

func (f *traffic) fail(err error) {
	f.failed.Add(1)
	f.firstFailure.CompareAndSwap(nil, &err)
}

// update sends kube-apiserver's transaction for the next object, and returns the new revision.
func (r *resource) update(ctx context.Context, kv pb.KVClient, value []byte) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, writeLimit)
	defer cancel()
	object := r.next()
	key, known := r.appendKey(nil, object), &r.revisions[object]
	response, err := kv.Txn(ctx, &pb.TxnRequest{
		Compare: []*pb.Compare{{
			Key: key, Target: pb.Compare_MOD, TargetUnion: &pb.Compare_ModRevision{ModRevision: known.Load()},
		}},
		Success: []*pb.RequestOp{rpc.PutOp(key, value)},
		Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: key}}}},
	})
	if err != nil {
		return 0, err
	}
	if !response.Succeeded { // an earlier write may have taken effect after its deadline
		for _, current := range response.Responses[0].GetResponseRange().GetKvs() {
			known.Store(current.ModRevision)
		}
		return 0, fmt.Errorf("the guard of %s failed", key)
	}
	known.Store(response.Header.Revision)
	return response.Header.Revision, nil
}

// finish waits for the writes that are due and for their events. Events that take writeLimit longer count as lost.
func (f *traffic) finish(t *runner.Trial) {
	defer f.close()
	f.end = time.Now()
	close(f.ended)
	f.writers.Wait()
	for deadline := time.Now().Add(writeLimit); f.missingEvents() > 0 && time.Now().Before(deadline); {
		if t.Sleep(meter.SampleInterval) != nil {
			return
		}
	}
	f.lost.Store(f.missingEvents())
	f.lags.add(slices.Repeat([]time.Duration{writeLimit}, int(f.lost.Load()))...)
	if err := f.firstFailure.Load(); err != nil {
		t.Note("%d writes failed, the first: %v", f.failed.Load(), *err)
	}
}

func (f *traffic) missingEvents() (missing int64) {
	for _, one := range f.feeds {
		for i := range one.received {
			missing += max(one.written.Load()-one.received[i].Load(), 0)
		}
	}
	return missing
}

func (f *traffic) close() {
	f.cancel()
	f.writers.Wait()
	f.watchers.Wait()
	f.conns.Close()
}

// eventLags is a watch response, reduced to the time since each event's write was due. That time starts the value.
type eventLags []time.Duration

func (l *eventLags) Take(data mem.BufferSlice) error {
	buffer := data.MaterializeToBuffer(mem.DefaultBufferPool())
	defer buffer.Free()
	*l = (*l)[:0]
	now := time.Now().UnixNano()
	return eachNested(buffer.ReadOnlyData(), []protowire.Number{rpc.FieldEvents, rpc.FieldEventKV, fieldKVValue},
		func(value []byte) { *l = append(*l, time.Duration(now-int64(binary.BigEndian.Uint64(value)))) })
}

// eachNested visits the length-delimited fields at a path of field numbers.
func eachNested(data []byte, path []protowire.Number, visit func([]byte)) error {
	if len(path) == 0 {
		visit(data)
		return nil
	}
	return rpc.EachField(data, func(number protowire.Number, _ uint64, inner []byte) error {
		if number != path[0] {
			return nil
		}
		return eachNested(inner, path[1:], visit)
	})
}

// awaitCurrent makes a linearizable read. It tries again for recoveryLimit, since a member may be far behind.
func awaitCurrent(ctx context.Context, conn *grpc.ClientConn) error {
	return retry(ctx, recoveryLimit, func(ctx context.Context) error {
		_, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("revision")})
		return err
	})
}

// retry calls attempt until it succeeds, for at most limit.
func retry(ctx context.Context, limit time.Duration, attempt func(context.Context) error) (last error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for ctx.Err() == nil {
		if last = attempt(ctx); last == nil {
			return nil
		}
		time.Sleep(pollInterval)
	}
	return fmt.Errorf("gave up after at most %v: %w", limit, cmp.Or(last, context.Cause(ctx)))
}
