package pipeline

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Floor is a KV service whose handlers return constants. What it costs is the cost of grpc-go.
type Floor struct{ pb.UnimplementedKVServer }

var (
	floorHeader = &pb.ResponseHeader{ClusterId: 1 << 63, MemberId: 1 << 63, Revision: 2, RaftTerm: 2}
	floorPut    = &pb.PutResponse{Header: floorHeader}
	floorTxn    = &pb.TxnResponse{Header: floorHeader, Succeeded: true,
		Responses: []*pb.ResponseOp{{Response: &pb.ResponseOp_ResponsePut{ResponsePut: floorPut}}}}
	floorRange = &pb.RangeResponse{Header: floorHeader, Count: 1,
		Kvs: []*mvccpb.KeyValue{{Key: []byte("key"), Value: value, ModRevision: floorHeader.Revision}}}
)

// Put implements pb.KVServer.
func (Floor) Put(context.Context, *pb.PutRequest) (*pb.PutResponse, error) { return floorPut, nil }

// Txn implements pb.KVServer.
func (Floor) Txn(context.Context, *pb.TxnRequest) (*pb.TxnResponse, error) { return floorTxn, nil }

// Range implements pb.KVServer.
func (Floor) Range(context.Context, *pb.RangeRequest) (*pb.RangeResponse, error) {
	return floorRange, nil
}
