//go:build compat

package wire

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/mem"
	protobuf "google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"troupe/proto/gogo/gogotest"
	"troupe/raftactor"
)

// requestFields are the fields of an entry that can hold a request.
var requestFields = func() (requests []protoreflect.FieldDescriptor) {
	fields := (&pb.InternalRaftRequest{}).ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		if f.Message() != nil && f.Name() != "header" && f.Name() != "downgrade_version_test" {
			requests = append(requests, f)
		}
	}
	return requests
}()

func eachRequestSeed(use func(kind uint8, data []byte)) {
	for kind, f := range requestFields {
		for _, seed := range gogotest.Seeds(f.Message()) {
			use(uint8(kind), seed)
		}
	}
}

// proposeToEtcd35 makes an entry of a client's bytes, as a member does. etcd 3.5 and 3.7 must read from it the request
// that the proposer applies. It reports whether there was an entry.
func proposeToEtcd35(t *testing.T, etcd *gogotest.Etcd35, kind uint8, data []byte) bool {
	data = data[:min(len(data), 2*txnBytesFree/txnMessageBytes)] // more would need a reservation
	r := &pb.InternalRaftRequest{Header: &pb.RequestHeader{ID: 1 << 63, Username: "alice", AuthRevision: 7}}
	request := r.ProtoReflect().Mutable(requestFields[int(kind)%len(requestFields)]).Message().Interface()
	in := &Request{Into: request, TxnOpsMax: txnOpsDefault, Write: &raftactor.EncodedWrite{}}
	if in.decode(mem.BufferSlice{mem.SliceBuffer(data)}) != nil || raftactor.ValidateRequest(r) != nil {
		return false
	}
	entry, err := in.Write.Marshal(r)
	if err != nil {
		t.Fatalf("%x: %v", data, err)
	}
	reading := etcd.Read(t, r, entry)
	if !reading.Agrees(r) {
		t.Fatalf("%x: proposed %v; etcd 3.5 read %x, %q", data, r, reading.Known, reading.Refusal)
	}
	var onEtcd37 pb.InternalRaftRequest
	if err := protobuf.Unmarshal(entry, &onEtcd37); err != nil || !protobuf.Equal(&onEtcd37, r) {
		t.Fatalf("%x: proposed %v; the library read %v, %v", data, r, &onEtcd37, err)
	}
	return true
}

func TestEtcd35ReadsWhatIsProposed(t *testing.T) {
	etcd := gogotest.Start(t)
	proposed := 0
	eachRequestSeed(func(kind uint8, data []byte) {
		if proposeToEtcd35(t, etcd, kind, data) {
			proposed++
		}
	})
	if proposed < 1000 {
		t.Errorf("only %d seeds became entries", proposed)
	}
}

func FuzzEtcd35ReadsWhatIsProposed(f *testing.F) {
	etcd := gogotest.Start(f)
	eachRequestSeed(func(kind uint8, data []byte) { f.Add(kind, data) })
	f.Fuzz(func(t *testing.T, kind uint8, data []byte) { proposeToEtcd35(t, etcd, kind, data) })
}
