package api

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/gateway/internal/upstream"
	"troupe/gateway/internal/wire"
	"troupe/proto"
)

// replaceUnknownCompares rewrites each comparison that has an unknown target or result, as a valid comparison with the
// same outcome that etcd would compute. The raft log must not contain unknown enum values, because etcd can crash on
// them during a downgrade.
func replaceUnknownCompares(r *pb.TxnRequest) {
	for _, c := range r.GetCompare() {
		_, knownResult := pb.Compare_CompareResult_name[int32(c.GetResult())]
		_, knownTarget := pb.Compare_CompareTarget_name[int32(c.GetTarget())]
		if knownResult && knownTarget {
			continue
		}
		result, version := pb.Compare_GREATER, int64(-1) // version > -1 is always true
		switch {
		case c.Target == pb.Compare_VALUE: // true if the key exists
			version = 0
		case knownResult && c.Result != pb.Compare_EQUAL: // etcd treats an unknown target as equal, so this is always false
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

// namesKey reports whether a transaction, or a transaction nested in it, contains a comparison or an operation on keys.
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

// keylessTxn handles a transaction that names no key, while authentication is enabled. Such a transaction needs no
// permission, so even an anonymous caller could use it to fill the raft log. keylessTxn therefore runs it as a read,
// without a log entry.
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

// keylessResponse builds the response to a transaction that names no key. The caller adds the outermost header.
func keylessResponse(r *pb.TxnRequest) *pb.TxnResponse {
	out := &pb.TxnResponse{Succeeded: true}
	for _, op := range r.Success {
		nested := keylessResponse(op.GetRequestTxn())
		nested.Header = &pb.ResponseHeader{}
		out.Responses = append(out.Responses, &pb.ResponseOp{Response: &pb.ResponseOp_ResponseTxn{ResponseTxn: nested}})
	}
	return out
}
