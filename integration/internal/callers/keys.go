package callers

import (
	"context"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	protobuf "google.golang.org/protobuf/proto"
)

// streamTime is the longest that a caller follows one stream.
const streamTime = 4 * time.Second

// write changes the caller's own keys. A put that fails is not repeated: the next one has a newer value.
func (c *caller) write(ctx context.Context) {
	key := c.key("own/" + c.name + "/a")
	if !c.oneIn(4) {
		// The history has the result.
		_ = c.attempt(ctx, pb.KV_Put_FullMethodName, &pb.PutRequest{Key: key, Value: c.newValue(), PrevKv: true},
			new(pb.PutResponse))
		return
	}
	read := new(pb.RangeResponse)
	if !c.insist(ctx, pb.KV_Range_FullMethodName, &pb.RangeRequest{Key: key}, read) || len(read.Kvs) == 0 {
		return
	}
	// The safe way to repeat a write: only the first copy finds the key unchanged.
	c.insist(ctx, pb.KV_Txn_FullMethodName, &pb.TxnRequest{
		Compare: []*pb.Compare{{Key: key, Target: pb.Compare_MOD,
			TargetUnion: &pb.Compare_ModRevision{ModRevision: read.Kvs[0].ModRevision}}},
		Success: []*pb.RequestOp{putOp(key, c.newValue()), putOp(c.key("own/"+c.name+"/b"), c.newValue())},
	}, new(pb.TxnResponse))
	if c.oneIn(4) {
		both := &pb.DeleteRangeRequest{Key: key, RangeEnd: c.key("own/" + c.name + "0"), PrevKv: true}
		c.insist(ctx, pb.KV_DeleteRange_FullMethodName, both, new(pb.DeleteRangeResponse))
	}
}

func putOp(key, value []byte) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key, Value: value}}}
}

// listAndWatch keeps a cache of the writers' keys for a while. It lists them at one member, and may watch at another.
func (c *caller) listAndWatch(ctx context.Context) {
	keys, list := &pb.RangeRequest{Key: c.key("own/"), RangeEnd: c.key("own0")}, new(pb.RangeResponse)
	if !c.insist(ctx, pb.KV_Range_FullMethodName, keys, list) {
		return
	}
	c.move()
	create := &pb.WatchCreateRequest{Key: keys.Key, RangeEnd: keys.RangeEnd, StartRevision: list.Header.Revision + 1,
		PrevKv: true}
	c.follow(ctx, pb.Watch_Watch_FullMethodName,
		&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}, new(pb.WatchResponse))
}

// watchRanges follows the keys of the writers and of the locks for a while, with one stream.
func (c *caller) watchRanges(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, c.upTo(streamTime))
	defer cancel()
	onRange := func(key, end string) *pb.WatchRequest {
		create := &pb.WatchCreateRequest{Key: c.key(key), RangeEnd: c.key(end)}
		return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}
	}
	stream, err := c.open(ctx, pb.Watch_Watch_FullMethodName, onRange("own/", "own0"))
	if err == nil {
		err = stream.SendMsg(onRange("lock", "locl"))
	}
	for err == nil {
		err = stream.RecvMsg(new(pb.WatchResponse))
	}
}

// follow reads a stream for a while. The history has the responses.
func (c *caller) follow(ctx context.Context, method string, request, response protobuf.Message) {
	ctx, cancel := context.WithTimeout(ctx, c.upTo(streamTime))
	defer cancel()
	stream, err := c.open(ctx, method, request)
	for err == nil {
		err = stream.RecvMsg(response)
	}
}

// open starts a stream with its first request.
func (c *caller) open(ctx context.Context, method string, request protobuf.Message) (grpc.ClientStream, error) {
	description := &grpc.StreamDesc{ServerStreams: true, ClientStreams: method != methodObserve}
	stream, err := c.conn().NewStream(ctx, description, method)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", method, err)
	}
	return stream, stream.SendMsg(request)
}
