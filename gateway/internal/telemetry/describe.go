package telemetry

import (
	"fmt"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	protobuf "google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"troupe/proto"
)

const (
	// loggedKeyBytesMax cuts keys in log lines, loggedOpsMax the compares and operations of a transaction, and
	// loggedTxnDepthMax the transactions in it: a line stays below 64 KiB whatever a client sends.
	loggedKeyBytesMax = 128
	loggedOpsMax      = 5
	loggedTxnDepthMax = 1
)

// description is what a log line says about a request: its keys and numbers, never a value, and no more of it than a
// line can hold, whatever the client sent.
type description struct {
	// ops is etcd's "request count": 1 for a put, the number of operations of a transaction, -1 for what has no count.
	ops     int64
	content string
}

// describe describes a request in the manner of etcd's text: key:"a" range_end:"b" limit:10.
func describe(in protobuf.Message) description {
	ops := -1
	switch r := in.(type) {
	case *pb.RangeRequest, *pb.DeleteRangeRequest:
		ops = 0
	case *pb.PutRequest:
		ops = 1
	case *pb.TxnRequest:
		ops = max(len(r.Success), len(r.Failure))
	case *pb.CompactionRequest, *pb.LeaseGrantRequest, *pb.LeaseRevokeRequest, *pb.LeaseTimeToLiveRequest,
		*pb.HashKVRequest, *proto.LockRequest, *proto.CampaignRequest:
	default:
		return description{ops: -1} // the rest may hold passwords
	}
	return description{int64(ops), describeMessage(in.ProtoReflect(), 0)}
}

// describeMessage lists the fields that are set, in the order of their declaration. depth is the number of
// transactions around m.
func describeMessage(m protoreflect.Message, depth int) string {
	if _, txn := m.Interface().(*pb.TxnRequest); txn && depth > loggedTxnDepthMax {
		return ""
	}
	var words []string
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		switch name, value := string(field.Name()), m.Get(field); {
		case field.IsList():
			words = append(words, name+":<"+describeList(value.List(), depth+1)+">")
		case name == "target":
			words = append(words, "target:"+pb.Compare_CompareTarget(value.Enum()).String())
		case !m.Has(field), name == "result", value.Equal(field.Default()):
		case field.Kind() == protoreflect.MessageKind:
			words = append(words, name+":<"+describeMessage(value.Message(), depth)+">")
		case field.Kind() == protoreflect.BytesKind:
			words = append(words, describeBytes(name, value.Bytes()))
		case field.Kind() != protoreflect.StringKind:
			words = append(words, name+":"+value.String())
		}
	}
	return strings.Join(words, " ")
}

// describeList describes the first few compares or operations of a transaction.
func describeList(list protoreflect.List, depth int) string {
	var words []string
	for i := range min(list.Len(), loggedOpsMax) {
		words = append(words, describeMessage(list.Get(i).Message(), depth))
	}
	if more := list.Len() - loggedOpsMax; more > 0 {
		words = append(words, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(words, " ")
}

// describeBytes quotes and cuts a key. Of anything else it gives only the size.
func describeBytes(name string, b []byte) string {
	switch {
	case name != "key" && name != "range_end" && name != "name":
		return fmt.Sprintf("%s_size:%d", name, len(b))
	case len(b) > loggedKeyBytesMax:
		return fmt.Sprintf("%s:%q...", name, b[:loggedKeyBytesMax])
	}
	return fmt.Sprintf("%s:%q", name, b)
}
