package api

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/gateway/internal/upstream"
	"troupe/gateway/internal/wire"
	"troupe/proto"
)

// replaceUnknownCompares rewrites each comparison with an unknown target or result as a known one with the outcome that
// etcd gives it. The log must hold no unknown enum value: etcd can crash on it during a downgrade.
func replaceUnknownCompares(r *pb.TxnRequest) {
	for _, c := range r.GetCompare() {
		_, knownResult := pb.Compare_CompareResult_name[int32(c.GetResult())]
		_, knownTarget := pb.Compare_CompareTarget_name[int32(c.GetTarget())]
		if knownResult && knownTarget {
			continue
		}
		result, version := pb.Compare_GREATER, int64(-1) // always holds
		switch {
		case c.Target == pb.Compare_VALUE: // holds if there is a key
			version = 0
		case knownResult && c.Result != pb.Compare_EQUAL: // an unknown target compares as equal
			result = pb.Compare_LESS
		}
		c.Result, c.Target, c.TargetUnion = result, pb.Compare_VERSION, &pb.Compare_Version{Version: version}
	}
	for _, ops := range [...][]*pb.RequestOp{r.GetSuccess(), r.GetFailure()} {
		for _, op := range ops {
			if nested := op.GetRequestTxn(); nested != nil {
				replaceUnknownCompares(nested)
			}
		}
	}
}

// namesKey reports whether a transaction holds anything but other transactions.
func namesKey(r *pb.TxnRequest) bool {
	for _, ops := range [...][]*pb.RequestOp{r.Success, r.Failure} {
		for _, op := range ops {
			if nested := op.GetRequestTxn(); nested == nil || namesKey(nested) {
				return true
			}
		}
	}
	return len(r.Compare) > 0
}

// keylessTxn answers a transaction that names no key. Even an anonymous caller may send one, so it gets no log entry.
func (s *Server) keylessTxn(ctx context.Context, r *pb.TxnRequest) (*wire.Response, error) {
	return s.read(ctx, "ReadonlyTxn", false, func(ctx context.Context) (*wire.Response, error) {
		return s.readWhole(ctx, func() (*proto.Result, error) {
			empty, err := s.cfg.Guard.ReadTxn(ctx, &pb.TxnRequest{})
			if err != nil {
				return nil, err
			}
			defer upstream.Release(empty)
			body, err := protobuf.Marshal(keylessResponse(r))
			return &proto.Result{Revision: empty.Revision, Body: proto.Body{Pieces: [][]byte{body}}}, err
		})
	})
}

// keylessResponse has no header of its own.
func keylessResponse(r *pb.TxnRequest) *pb.TxnResponse {
	out := &pb.TxnResponse{Succeeded: true}
	for _, op := range r.Success {
		nested := keylessResponse(op.GetRequestTxn())
		nested.Header = &pb.ResponseHeader{}
		out.Responses = append(out.Responses, &pb.ResponseOp{Response: &pb.ResponseOp_ResponseTxn{ResponseTxn: nested}})
	}
	return out
}
