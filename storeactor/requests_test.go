package storeactor

import (
	"bytes"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
)

// putOf makes a request that puts a value of that size.
func putOf(key string, bytesOfValue int) *pb.InternalRaftRequest {
	return &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte(key), Value: bytes.Repeat([]byte("x"), bytesOfValue)}}
}

// compactAt makes a request for a compaction.
func compactAt(rev proto.Revision) *pb.InternalRaftRequest {
	return &pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: int64(rev)}}
}

// roleAddOf makes a request that adds a role.
func roleAddOf(name string) *pb.InternalRaftRequest {
	return &pb.InternalRaftRequest{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: name}}
}

// opOfPut makes an operation that puts a key.
func opOfPut(key string) *pb.RequestOp {
	put := &pb.PutRequest{Key: []byte(key), Value: []byte("v")}
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}}
}

// opOfDelete makes an operation that deletes a range.
func opOfDelete(key, end string) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{
		RequestDeleteRange: &pb.DeleteRangeRequest{Key: []byte(key), RangeEnd: []byte(end)},
	}}
}

// opOfRange makes an operation that reads a key at a revision.
func opOfRange(key string, rev int64) *pb.RequestOp {
	ranged := &pb.RangeRequest{Key: []byte(key), Revision: rev}
	return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: ranged}}
}

// opOfTxn makes a nested txn without compares.
func opOfTxn(success, failure []*pb.RequestOp) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: &pb.TxnRequest{Success: success, Failure: failure}}}
}

// record makes the write of one record.
func record(bucket proto.Bucket, key, value string) proto.BucketWrite {
	return proto.BucketWrite{Bucket: bucket, Key: []byte(key), Value: []byte(value)}
}

// benchKey gives the i-th key of a benchmark.
func benchKey(i int) []byte { return fmt.Appendf(nil, "bench/%08d", i) }
