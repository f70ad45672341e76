package api

import (
	"context"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/metadata"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/gateway/conn"
	"troupe/gateway/internal/telemetry"
	"troupe/gateway/internal/usage"
	"troupe/gateway/internal/wire"
	"troupe/proto"
)

// recordCall adds a finished request to the usage statistics of its client, its connection and its key's prefix.
func (s *Server) recordCall(c *telemetry.Call, in *wire.Request, sentBytes int) {
	counts := usage.Counts{Calls: 1, ReceivedBytes: int64(in.Bytes), SentBytes: int64(sentBytes), ScannedKeys: c.Scanned,
		Waited: c.Waited}
	s.cfg.Recorder.Usage.Record(c.LastPhaseEnd(), in.Session.ClientName(c.User), usageOf(c.Context), keyOf(in.Into),
		&counts)
}

// recordMessage adds one message of a stream to the usage statistics. The stream's user is not known here, so the
// message is attributed to the client of the connection's latest call. RangeStream is skipped, because recordCall
// counts it as a whole.
func (s *stream) recordMessage(key []byte, c *usage.Counts) {
	if s.api != apiRange {
		s.server.cfg.Recorder.Usage.Record(telemetry.Now(), s.session.ClientName(s.usage.Client()), s.usage, key, c)
	}
}

// usageOf returns the usage statistics of a call's connection, or nil.
func usageOf(call context.Context) *usage.Connection {
	if c := conn.Of(call); c != nil {
		if counted, ok := c.Session.(interface{ Usage() *usage.Connection }); ok {
			counts := counted.Usage()
			counts.NoteAgent(func() string { return strings.Join(metadata.ValueFromIncomingContext(call, "user-agent"), " ") })
			return counts
		}
	}
	return nil
}

// keyOf returns the key to which a request is attributed in the usage statistics, or nil.
func keyOf(in protobuf.Message) []byte {
	switch r := in.(type) {
	case *pb.RangeRequest:
		return r.Key
	case *pb.PutRequest:
		return r.Key
	case *pb.DeleteRangeRequest:
		return r.Key
	case *pb.TxnRequest:
		return keyOfTxn(r)
	case *proto.LockRequest:
		return r.Name
	case *proto.UnlockRequest:
		return r.Key
	case *proto.CampaignRequest:
		return r.Name
	}
	return nil
}

// keyOfTxn returns the key to which a transaction is attributed. It prefers the key of the first operation to that of
// the first comparison, because a comparison often checks a lock under another prefix.
func keyOfTxn(r *pb.TxnRequest) []byte {
	operations := r.GetSuccess()
	if len(operations) == 0 {
		operations = r.GetFailure()
	}
	if len(operations) > 0 {
		switch op := operations[0].GetRequest().(type) {
		case *pb.RequestOp_RequestRange:
			return op.RequestRange.GetKey()
		case *pb.RequestOp_RequestPut:
			return op.RequestPut.GetKey()
		case *pb.RequestOp_RequestDeleteRange:
			return op.RequestDeleteRange.GetKey()
		case *pb.RequestOp_RequestTxn:
			return keyOfTxn(op.RequestTxn)
		}
	}
	if compares := r.GetCompare(); len(compares) > 0 {
		return compares[0].GetKey()
	}
	return nil
}
