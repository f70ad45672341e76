package logentry

import (
	"errors"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	pb "google.golang.org/protobuf/proto"

	"troupe/proto/gogo"
)

var errNoRequest = errors.New("it proposes an entry that is not a request")

// admitRequest makes sure that every kind of member reads a forwarded v3 entry alike. r is scratch space.
//
// What only etcd 3.5 and 3.6 decode is refused, because it would stop etcd 3.7 and troupe 0.4. But those two forward
// a client's field of the wrong wire type, for which 3.5 skips the entry or panics. Such a field has no effect, so the
// entry is encoded again without it. All other entries keep their bytes, by which a troupe proposer recognizes them.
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
