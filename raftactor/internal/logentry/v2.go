package logentry

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"google.golang.org/protobuf/encoding/protowire"

	"troupe/proto"
)

// V2Request is an entry for etcd's v2 store. Up to 3.5, members publish their attributes and the cluster version this
// way, even with the v2 API turned off.
type V2Request struct {
	ID                  uint64
	Method, Path, Value string
}

// The field numbers of a v2 request.
const (
	v2FieldID protowire.Number = iota + 1
	v2FieldMethod
	v2FieldPath
	v2FieldValue
)

// The methods of a v2 request that change keys.
const (
	V2Put    = "PUT"
	V2Post   = "POST"
	V2Delete = "DELETE"
)

var v2Methods = []string{V2Put, V2Post, V2Delete, "QGET", "SYNC"}

// DecodeV2 returns false unless data is a v2 request. Those begin with their ID and method, whereas an
// InternalRaftRequest does not use field 2.
func DecodeV2(data []byte) (V2Request, bool) {
	var r V2Request
	field, kind, n := protowire.ConsumeTag(data)
	if n < 0 || field != v2FieldID || kind != protowire.VarintType {
		return r, false
	}
	data = data[n:]
	r.ID, n = protowire.ConsumeVarint(data)
	if n < 0 {
		return r, false
	}
	r.Method, data = takeString(data[n:], v2FieldMethod)
	r.Path, data = takeString(data, v2FieldPath)
	r.Value, _ = takeString(data, v2FieldValue)
	return r, slices.Contains(v2Methods, r.Method)
}

// takeString consumes the first field of data if it is the wanted one.
func takeString(data []byte, want protowire.Number) (value string, rest []byte) {
	field, kind, tag := protowire.ConsumeTag(data)
	if tag < 0 || field != want || kind != protowire.BytesType {
		return "", data
	}
	value, n := protowire.ConsumeString(data[tag:])
	if n < 0 {
		return "", nil
	}
	return value, data[tag+n:]
}

// DecodeCommitted decodes the data of a committed normal entry. A v2 request becomes its v3 equivalent, or nil if it
// has none. The request may refer to data.
func DecodeCommitted(data []byte) (*etcdserverpb.InternalRaftRequest, error) {
	if old, ok := DecodeV2(data); ok {
		return old.translate()
	}
	r := &etcdserverpb.InternalRaftRequest{}
	return r, Unmarshal(CommittedDecoder, data, r)
}

// validate checks a request that an etcd 3.5 member forwards. A new v2 key is refused: troupe would not store it, and
// its next snapshot would erase the key on that member too.
func (r V2Request) validate() error {
	if (r.Method == V2Put || r.Method == V2Post) && !strings.HasPrefix(r.Path, "/0/") { // /0 holds the members
		return errors.New("it writes through the v2 API, which troupe lacks; turn --enable-v2 off on all members")
	}
	_, err := r.translate()
	return err
}

func (r V2Request) translate() (*etcdserverpb.InternalRaftRequest, error) {
	if r.Method != V2Put {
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
