package logentry

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"

	"troupe/proto"
	"troupe/proto/gogo"
	"troupe/raftactor/internal/v2request"
)

// DecodeCommitted decodes the data of a committed normal entry. For a v2 request it returns the equivalent v3 request,
// or nil if there is no equivalent. The result may share memory with data.
func DecodeCommitted(data []byte) (*etcdserverpb.InternalRaftRequest, error) {
	if old, ok := v2request.Decode(data); ok {
		return translateV2(old)
	}
	r := &etcdserverpb.InternalRaftRequest{}
	if readEntry(data, r) {
		return r, nil
	}
	return r, gogo.UnmarshalStored(data, r)
}

// validateV2 checks a v2 request that an etcd 3.5 member has forwarded. It rejects a PUT or POST of a client's v2 key.
// troupe would not store the key, and troupe's next snapshot would erase the key on the etcd member too. It also
// rejects member attributes that cannot be decoded.
func validateV2(r v2request.Request) error {
	writes := r.Method == v2request.Put || r.Method == v2request.Post
	if writes && !strings.HasPrefix(r.Path, "/0/") { // /0 holds the members
		return errors.New("it writes through the v2 API, which troupe lacks; turn --enable-v2 off on all members")
	}
	_, err := translateV2(r)
	return err
}

func translateV2(r v2request.Request) (*etcdserverpb.InternalRaftRequest, error) {
	if r.Method != v2request.Put {
		return nil, nil
	}
	request := &etcdserverpb.InternalRaftRequest{Header: &etcdserverpb.RequestHeader{ID: r.ID}}
	if r.Path == "/0/version" {
		request.ClusterVersionSet = &membershippb.ClusterVersionSetRequest{Ver: r.Value}
		return request, nil
	}
	name, isMember := strings.CutPrefix(r.Path, "/0/members/")
	name, isAttributes := strings.CutSuffix(name, "/attributes")
	if !isMember || !isAttributes {
		return nil, nil
	}
	var member proto.Member
	id, err := strconv.ParseUint(name, 16, 64)
	if err == nil {
		err = json.Unmarshal([]byte(r.Value), &member)
	}
	if err != nil {
		return nil, fmt.Errorf("v2 request for %s: %w", r.Path, err)
	}
	request.ClusterMemberAttrSet = &membershippb.ClusterMemberAttrSetRequest{
		Member_ID: id, MemberAttributes: &membershippb.Attributes{Name: member.Name, ClientUrls: member.ClientURLs},
	}
	return request, nil
}
