//go:build compat

package differential

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"

	"troupe/integration/harness"
)

// oddResponse is a place where etcd returns keys or values that its caller would not expect.
type oddResponse struct {
	name         string
	ask          func(asker) string
	etcd, troupe string
}

// oddResponses are all that we know. troupe gives the right answer, unless etcd's API documents the odd one, or it
// decides whether a transaction applies. Two more have tests of their own: a key that a compaction loses, and the
// events that a watch skips after it has resumed.
var oddResponses = []oddResponse{
	{"the oldest keys", firstTwo(pb.RangeRequest_CREATE), "c b", "l k"},
	{"the least recently changed keys", firstTwo(pb.RangeRequest_MOD), "c b", "l k"},
	{"the lowest values", firstTwo(pb.RangeRequest_VALUE), "c b", "l k"},
	{"the lowest version", func(a asker) string {
		for _, key := range "abcdefghijk" {
			a.txn(putOp(a.key(string(key)), "again"))
		}
		return a.names(a.txn(getOp(a.all(pb.RangeRequest_VERSION, 1))).GetKvs())
	}, "a", "l"},
	{"the oldest key, in a write", func(a asker) string {
		return a.names(a.txn(getOp(a.all(pb.RangeRequest_CREATE, 1)), putOp(a.key("z"), "")).GetKvs())
	}, "b", "l"},
	{"the oldest keys, streamed", func(a asker) string { return a.stream(a.all(pb.RangeRequest_CREATE, 2)) },
		"c b, 12 in all", "l k, 12 in all"},
	{"a sorted stream of several chunks", func(a asker) string {
		return strings.Fields(a.stream(a.all(pb.RangeRequest_CREATE, 0)))[0]
	}, "k", "l"},
	{"the value before a key's second change in a transaction", func(a asker) string {
		from := a.txn(putOp(a.key("l"), "new"), &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{
			RequestDeleteRange: &pb.DeleteRangeRequest{Key: a.key("l"), RangeEnd: []byte{0}}}}).GetHeader().GetRevision()
		return string(a.events(a.key("l"), from)[1].PrevKv.GetValue())
	}, "00", "new"},
	{"the lease of a key without its value", func(a asker) string {
		_, err := pb.NewLeaseClient(a.conn).LeaseGrant(a.ctx, &pb.LeaseGrantRequest{ID: 7, TTL: 600})
		a.must(err)
		_, err = pb.NewKVClient(a.conn).Put(a.ctx, &pb.PutRequest{Key: a.key("a"), Lease: 7})
		a.must(err)
		return fmt.Sprint(a.txn(getOp(&pb.RangeRequest{Key: a.key("a"), KeysOnly: true})).GetKvs()[0].Lease)
	}, "0", "7"},

	{"documented: the count ignores filters", func(a asker) string {
		r := a.all(pb.RangeRequest_KEY, 0)
		r.MaxModRevision = 1
		return fmt.Sprint(a.txn(getOp(r)).GetCount())
	}, "12", "12"},
	{"documented: a compacted previous value is left out", func(a asker) string {
		at := a.txn(putOp(a.key("a"), "new")).GetHeader().GetRevision()
		_, err := pb.NewKVClient(a.conn).Compact(a.ctx, &pb.CompactionRequest{Revision: at, Physical: true})
		a.must(err)
		return string(a.events(a.key("a"), at)[0].PrevKv.GetValue())
	}, "", ""},
	{"decides a transaction: a missing key is not unequal to a value", func(a asker) string {
		reply, err := pb.NewKVClient(a.conn).Txn(a.ctx, &pb.TxnRequest{Compare: []*pb.Compare{{Key: a.key("z"),
			Target: pb.Compare_VALUE, Result: pb.Compare_NOT_EQUAL, TargetUnion: &pb.Compare_Value{Value: []byte("v")}}}})
		a.must(err)
		return fmt.Sprint(reply.Succeeded)
	}, "false", "false"},
}

func TestOddResponses_AreRightUnlessEtcdDocumentsThem(t *testing.T) {
	t.Parallel()
	for _, kind := range []harness.Kind{harness.Etcd, harness.Troupe} {
		conn := harness.Start(t, harness.Options{Kind: kind}).Conn(t)
		for i, c := range oddResponses {
			a := asker{t, harness.Context(t, time.Minute), conn, fmt.Sprintf("%02d/", i)}
			for age, key := range "lkjihgfedcba" {
				a.txn(putOp(a.key(string(key)), fmt.Sprintf("%02d", age)))
			}
			want := c.troupe
			if kind == harness.Etcd || harness.EtcdStandsIn() {
				want = c.etcd
			}
			if got := c.ask(a); got != want {
				t.Errorf("%s: %v answers %q, want %q", c.name, kind, got, want)
			}
		}
	}
}

// asker has twelve keys below its prefix, a to l. The last is the oldest, and has the lowest value.
type asker struct {
	t      *testing.T
	ctx    context.Context
	conn   *grpc.ClientConn
	prefix string
}

func (a asker) must(err error) {
	a.t.Helper()
	if err != nil {
		a.t.Fatal(err)
	}
}

func (a asker) key(name string) []byte { return []byte(a.prefix + name) }

func (a asker) all(target pb.RangeRequest_SortTarget, limit int64) *pb.RangeRequest {
	return &pb.RangeRequest{Key: a.key("a"), RangeEnd: a.key("m"), SortTarget: target, Limit: limit}
}

func (a asker) names(kvs []*mvccpb.KeyValue) string {
	var names []string
	for _, kv := range kvs {
		names = append(names, strings.TrimPrefix(string(kv.Key), a.prefix))
	}
	return strings.Join(names, " ")
}

func firstTwo(target pb.RangeRequest_SortTarget) func(asker) string {
	return func(a asker) string {
		reply, err := pb.NewKVClient(a.conn).Range(a.ctx, a.all(target, 2))
		a.must(err)
		return a.names(reply.Kvs)
	}
}

func putOp(key []byte, value string) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key, Value: []byte(value)}}}
}

func getOp(r *pb.RangeRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}}
}

// txn returns what the first operation has read, if anything, with the header of the transaction.
func (a asker) txn(ops ...*pb.RequestOp) *pb.RangeResponse {
	reply, err := pb.NewKVClient(a.conn).Txn(a.ctx, &pb.TxnRequest{Success: ops})
	a.must(err)
	read := reply.Responses[0].GetResponseRange()
	return &pb.RangeResponse{Header: reply.Header, Kvs: read.GetKvs(), Count: read.GetCount()}
}

// stream reads at most ten chunks.
func (a asker) stream(r *pb.RangeRequest) string {
	stream, err := pb.NewKVClient(a.conn).RangeStream(a.ctx, r)
	a.must(err)
	var kvs []*mvccpb.KeyValue
	var count int64
	for range 10 {
		chunk, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		a.must(err)
		kvs = append(kvs, chunk.RangeResponse.Kvs...)
		count = chunk.RangeResponse.Count
	}
	return fmt.Sprintf("%s, %d in all", a.names(kvs), count)
}

// events returns the first events of a key from a revision on.
func (a asker) events(key []byte, from int64) []*mvccpb.Event {
	stream, err := pb.NewWatchClient(a.conn).Watch(a.ctx)
	a.must(err)
	a.must(stream.Send(create(&pb.WatchCreateRequest{Key: key, StartRevision: from, PrevKv: true})))
	_, err = stream.Recv() // the confirmation
	a.must(err)
	reply, err := stream.Recv()
	a.must(err)
	return reply.Events
}
