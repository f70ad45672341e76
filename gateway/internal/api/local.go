package api

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/metadata"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/proto"
	"troupe/storeactor"
)

// isLocal reports whether a unary request concerns only this member, or accepts stale data. A member serves such
// requests even while it redirects all other requests to other members.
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

// isProbe reports whether a unary request comes from monitoring, or from the maintenance of this member. Such a request
// does not count as evidence that the member has clients. For example, `etcdctl endpoint health` reads the key
// "health".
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

// isLocalStream reports whether a stream of the given API is local, which means that this member can serve it without
// other members. Every RangeStream counts as local here, because its request has not been read yet. A linearizable
// RangeStream waits or fails later.
//
// etcd serves a snapshot without a quorum, but only if it has had a quorum since its start. A nightly `etcdctl snapshot
// save` relies on that to keep its last good file. So a member that is not ready, because it has not caught up since
// its start, serves a snapshot only to a caller that explicitly accepts stale data.
func isLocalStream(ctx context.Context, api string, ready bool) bool {
	if api == apiSnapshot {
		return ready || len(metadata.ValueFromIncomingContext(ctx, proto.StaleMetadata)) > 0
	}
	return api == apiRange
}
