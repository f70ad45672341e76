package kubernetes

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"troupe/integration/bench/internal/pipeline"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
)

const fieldTxnHeader, fieldTxnSucceeded, fieldHeaderRevision = 1, 2, 3

// feed is the traffic of one resource. One goroutine sends its writes.
type feed struct {
	*resource
	traffic *traffic
	conns   []*pipeline.Paced
	// idle holds the writers that have no request in flight. Its capacity is the number of all writers.
	idle      chan *writer
	scheduled int
	written   atomic.Int64
	// responses are those of the successful writes of saturating traffic. The connections add to it.
	responses   []reached
	responsesMu sync.Mutex

	// txn is kube-apiserver's update. It refers to the three fields below, which change for each write.
	txn   pb.TxnRequest
	guard pb.Compare_ModRevision
	put   pb.PutRequest
	get   pb.RangeRequest
}

func newFeed(all *traffic, r *resource, apiServers int) *feed {
	f := &feed{resource: r, traffic: all, idle: make(chan *writer, max(r.writesIn(writeWindow), apiServers))}
	f.put.Value = rpc.RandomValue(r.valueBytes)
	f.txn.Compare = []*pb.Compare{{Target: pb.Compare_MOD, TargetUnion: &f.guard}}
	f.txn.Success = []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: &f.put}}}
	f.txn.Failure = []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: &f.get}}}
	for i := range cap(f.idle) {
		f.idle <- &writer{feed: f, apiServer: i % apiServers}
	}
	return f
}

// connect opens each API server's connection for writes.
func (f *feed) connect(ctx context.Context, members runner.Cluster, apiServers int) error {
	for server := range apiServers {
		conn, err := pipeline.DialPaced(ctx, members[server%len(members)].Endpoint(), writeLimit)
		if err != nil {
			return err
		}
		f.conns = append(f.conns, conn)
	}
	return nil
}

// run sends the writes of each tick, until the traffic has ended and all that were due have their outcome.
func (f *feed) run(ctx context.Context) {
	for ctx.Err() == nil {
		now := time.Now()
		f.sendDue(now)
		for _, conn := range f.conns {
			conn.Flush()
		}
		if f.traffic.endsBefore(f.nextDue(now)) && len(f.idle) == cap(f.idle) {
			return
		}
		intoTick := now.Sub(f.traffic.begin) % writeTick
		time.Sleep(time.Until(now.Add(writeTick - intoTick)))
	}
}

func (f *feed) nextDue(now time.Time) time.Time {
	offset := time.Duration(float64(f.scheduled) / f.perSecond * float64(time.Second))
	due := f.traffic.begin.Add(offset.Truncate(writeTick))
	if f.traffic.saturating && due.Before(now) {
		return now
	}
	return due
}

// sendDue starts the writes that are due, as far as writers are idle.
func (f *feed) sendDue(now time.Time) {
	for len(f.idle) > 0 {
		due := f.nextDue(now)
		if due.After(now) || f.traffic.endsBefore(due) {
			return
		}
		f.scheduled++
		w := <-f.idle
		w.due = due
		if now.Sub(due) < writeLimit {
			f.send(w)
		} else {
			w.End(errNotSent)
		}
	}
}

// send updates the next object.
func (f *feed) send(w *writer) {
	w.object = f.next()
	w.revision = 0
	key := f.appendKey(f.put.Key[:0], w.object)
	f.txn.Compare[0].Key = key
	f.put.Key = key
	f.get.Key = key
	f.guard.ModRevision = f.revisions[w.object].Load()
	binary.BigEndian.PutUint64(f.put.Value, uint64(w.due.UnixNano()))
	f.conns[w.apiServer].Call(pb.KV_Txn_FullMethodName, &f.txn, w)
}

// writer is one client of an API server. It has at most one write in flight.
type writer struct {
	feed      *feed
	apiServer int
	due       time.Time
	object    int
	revision  int64
}

// Message implements pipeline.Receiver.
func (w *writer) Message(response []byte) error {
	succeeded := false
	err := rpc.EachField(response, func(number protowire.Number, value uint64, inner []byte) error {
		switch number {
		case fieldTxnHeader:
			return rpc.EachField(inner, w.headerField)
		case fieldTxnSucceeded:
			succeeded = value != 0
		}
		return nil
	})
	if err != nil || succeeded {
		return err
	}
	return w.guardFailed(response)
}

func (w *writer) headerField(number protowire.Number, value uint64, _ []byte) error {
	if number == fieldHeaderRevision {
		w.revision = int64(value)
	}
	return nil
}

// guardFailed notes the object's current revision: an earlier write may have taken effect after its deadline.
func (w *writer) guardFailed(data []byte) error {
	var response pb.TxnResponse
	if err := proto.Unmarshal(data, &response); err != nil {
		return err
	}
	for _, op := range response.Responses {
		for _, current := range op.GetResponseRange().GetKvs() {
			w.feed.revisions[w.object].Store(current.ModRevision)
		}
	}
	return fmt.Errorf("the guard of %s failed", w.feed.appendKey(nil, w.object))
}

// End implements pipeline.Receiver.
func (w *writer) End(err error) {
	f := w.feed
	f.traffic.writes.add(time.Since(w.due))
	switch {
	case err != nil:
		f.traffic.fail(err)
	case w.revision == 0:
		f.traffic.fail(errors.New("a write ended without a revision"))
	default:
		f.revisions[w.object].Store(w.revision)
		f.written.Add(1)
		f.traffic.succeed(w.revision)
		f.noteResponse(w.revision)
	}
	f.idle <- w
}

func (f *feed) noteResponse(revision int64) {
	if !f.traffic.saturating {
		return
	}
	f.responsesMu.Lock()
	defer f.responsesMu.Unlock()
	f.responses = append(f.responses, reached{revision, time.Now()})
}
