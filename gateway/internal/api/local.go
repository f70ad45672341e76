package api

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/metadata"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/proto"
	"troupe/storeactor"
)

// isLocal reports whether a unary request asks only about this member, or accepts stale data. Such requests are served
// by a member that sends all others away.
func isLocal(in protobuf.Message) bool {
	switch r := in.(type) {
	case *pb.StatusRequest, *pb.HashKVRequest, *pb.HashRequest, *pb.DefragmentRequest, *pb.MoveLeaderRequest,
		*proto.RevisionTimesRequest:
		return true
	case *pb.RangeRequest:
		return r.Serializable
	case *pb.TxnRequest:
		return storeactor.TxnReadOnly(r) && storeactor.TxnSerializable(r)
	case *pb.MemberListRequest:
		return !r.Linearizable
	case *pb.AlarmRequest:
		return r.Action == pb.AlarmRequest_GET
	}
	return false
}

// isProbe reports whether a unary request is one of monitoring, or maintains this member. It does not show that the
// member has clients. `etcdctl endpoint health` reads the key "health".
func isProbe(in protobuf.Message) bool {
	switch r := in.(type) {
	case *pb.RangeRequest:
		return string(r.Key) == "health" && len(r.RangeEnd) == 0
	case *pb.TxnRequest:
		return false
	case *pb.MemberListRequest, *pb.AuthStatusRequest:
		return true
	}
	return isLocal(in)
}

// isLocalStream is isLocal for the streams of an API. A linearizable RangeStream is refused once its request is read.
//
// etcd gives a snapshot without a quorum, but not before it has had one since its start. A nightly etcdctl relies on
// that to keep its last good file, so a member that is not ready gives one only to a caller that accepts stale data.
func isLocalStream(ctx context.Context, api string, ready bool) bool {
	if api == apiSnapshot {
		return ready || len(metadata.ValueFromIncomingContext(ctx, proto.StaleMetadata)) > 0
	}
	return api == apiRange
}
