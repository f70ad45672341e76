package api

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/proto"
	"troupe/storeactor"
)

// learnerServes reports whether this member serves a unary request while it is a learner.
func (s *Server) learnerServes(in protobuf.Message) bool {
	readOnly := s.cfg.ReadOnlyLearner
	switch r := in.(type) {
	case *pb.StatusRequest:
		return true
	case *pb.RangeRequest:
		return readOnly || r.Serializable
	case *pb.TxnRequest:
		return readOnly && storeactor.TxnReadOnly(r)
	case *pb.AlarmRequest: // etcdctl endpoint health lists the alarms
		return readOnly && r.Action == pb.AlarmRequest_GET
	case *pb.AuthenticateRequest, *pb.AuthStatusRequest, *pb.MemberListRequest, *pb.LeaseTimeToLiveRequest,
		*pb.LeaseLeasesRequest, *pb.HashKVRequest, *pb.DefragmentRequest, *proto.RevisionTimesRequest:
		return readOnly
	}
	return false
}

// learnerStreams reports whether this member serves the streams of an API while it is a learner.
func (s *Server) learnerStreams(api string) bool {
	return api == apiSnapshot || s.cfg.ReadOnlyLearner && (api == apiRange || api == apiWatch)
}
