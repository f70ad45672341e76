package gateway

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	protobuf "google.golang.org/protobuf/proto"
)

// learnerServes reports whether this member answers a unary request while it is a learner.
func (s *Server) learnerServes(in protobuf.Message) bool {
	switch r := in.(type) {
	case *pb.StatusRequest:
		return true
	case *pb.RangeRequest:
		return r.Serializable
	}
	return false
}

// learnerStreams reports whether this member serves the streams of an API while it is a learner.
func (s *Server) learnerStreams(api string) bool { return api == apiSnapshot }
