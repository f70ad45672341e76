package storetest

import (
	"bytes"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
)

// PutOf makes a request that puts a value of that size.
func PutOf(key string, bytesOfValue int) *pb.InternalRaftRequest {
	return &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte(key), Value: bytes.Repeat([]byte("x"), bytesOfValue)}}
}

// CompactAt makes a request for a compaction.
func CompactAt(rev proto.Revision) *pb.InternalRaftRequest {
	return &pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: int64(rev)}}
}

// RoleAddOf makes a request that adds a role.
func RoleAddOf(name string) *pb.InternalRaftRequest {
	return &pb.InternalRaftRequest{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: name}}
}

// OpOfPut makes an operation that puts a key.
func OpOfPut(key string) *pb.RequestOp {
	put := &pb.PutRequest{Key: []byte(key), Value: []byte("v")}
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}}
}

// OpOfDelete makes an operation that deletes a range.
func OpOfDelete(key, end string) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{
		RequestDeleteRange: &pb.DeleteRangeRequest{Key: []byte(key), RangeEnd: []byte(end)},
	}}
}

// OpOfRange makes an operation that reads a key at a revision.
func OpOfRange(key string, rev int64) *pb.RequestOp {
	ranged := &pb.RangeRequest{Key: []byte(key), Revision: rev}
	return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: ranged}}
}

// OpOfTxn makes a nested txn without compares.
func OpOfTxn(success, failure []*pb.RequestOp) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: &pb.TxnRequest{Success: success, Failure: failure}}}
}

// Record makes the write of one record.
func Record(bucket proto.Bucket, key, value string) proto.BucketWrite {
	return proto.BucketWrite{Bucket: bucket, Key: []byte(key), Value: []byte(value)}
}

// BenchKey gives the i-th key of a benchmark.
func BenchKey(i int) []byte { return fmt.Appendf(nil, "bench/%08d", i) }
