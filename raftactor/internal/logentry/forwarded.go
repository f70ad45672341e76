package logentry

import (
	"errors"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	pb "google.golang.org/protobuf/proto"

	"troupe/proto/gogo"
)

var errNoRequest = errors.New("it proposes an entry that is not a request")

// admitRequest checks a v3 entry that a peer has forwarded, so that every version of etcd and troupe will decode it in
// the same way. r is scratch space. An entry is rejected if it is not a request with an ID or a header, and with an
// operation that the store can apply. For the remaining entries there are three cases:
//   - An entry that only etcd 3.5 and 3.6 can decode is rejected, because it would stop etcd 3.7 and troupe 0.4.
//   - An entry that has a field with the wrong wire type is encoded again without that field, which has no effect
//     anyway. etcd 3.7 and troupe 0.4 forward such a field from a client, and etcd 3.5 would skip the entry or panic.
//   - Every other entry keeps its exact bytes, because a troupe member recognizes its own proposals by them.
func admitRequest(e *raftpb.Entry, r *etcdserverpb.InternalRaftRequest) error {
	r.Reset()
	if readEntry(e.GetData(), r) {
		return nil
	}
	err := pb.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(e.GetData(), r)
	if err != nil || r.GetID() == 0 && r.GetHeader() == nil || !HasApplicable(r) {
		return errNoRequest
	}
	hasUnknownFields := pb.Size(r) != len(e.GetData())
	if hasUnknownFields && gogo.Unmarshal(e.GetData(), &etcdserverpb.InternalRaftRequest{}) != nil {
		e.Data, err = pb.Marshal(r)
	}
	return err
}
