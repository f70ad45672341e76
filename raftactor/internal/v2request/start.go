package v2request

import (
	"strconv"
	"strings"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
	pb "google.golang.org/protobuf/proto"

	"troupe/proto"
)

// StartUser is the user name in the raft entry with which a starting troupe member publishes its name and client URLs.
// No member authenticates that user. The name only distinguishes the entry from those of troupe before 0.6, which may
// have overlooked keys in etcd's v2 store and served anyway.
const StartUser = "troupe"

// fieldAttributes is the field ClusterMemberAttrSet of an InternalRaftRequest.
const fieldAttributes protowire.Number = 1301

// Program identifies the kind of program that has announced a member's start.
type Program int

const (
	// OldEtcd is etcd 3.5 or older, which serves v2 keys.
	OldEtcd Program = iota + 1
	// Troupe is troupe 0.6 or later.
	Troupe
	// EarlierTroupe is troupe before 0.6, or an etcd that has no v2 API either.
	EarlierTroupe
)

// Start describes the entry with which a starting member announces its name and client URLs.
type Start struct {
	Member proto.MemberID
	By     Program
}

func v2Start(r Request) (Start, bool) {
	name, isMember := strings.CutPrefix(r.Path, "/0/members/")
	name, isAttributes := strings.CutSuffix(name, "/attributes")
	id, err := strconv.ParseUint(name, 16, 64)
	return Start{proto.MemberID(id), OldEtcd}, r.Method == Put && isMember && isAttributes && err == nil
}

// v3Start returns the Start that a v3 entry announces, if any. It unmarshals only the few entries that contain
// fieldAttributes.
func v3Start(data []byte) (Start, bool) {
	for rest := data; len(rest) > 0; {
		field, _, size := protowire.ConsumeField(rest)
		if size < 0 {
			break
		}
		rest = rest[size:]
		if field != fieldAttributes {
			continue
		}
		r := &etcdserverpb.InternalRaftRequest{}
		err := pb.Unmarshal(data, r)
		start := Start{proto.MemberID(r.GetClusterMemberAttrSet().GetMember_ID()), EarlierTroupe}
		if r.GetHeader().GetUsername() == StartUser {
			start.By = Troupe
		}
		return start, err == nil
	}
	return Start{}, false
}
