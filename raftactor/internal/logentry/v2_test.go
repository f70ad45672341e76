package logentry

import (
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	pb "google.golang.org/protobuf/proto"
)

// v2Entry encodes a request as etcd 3.5 does, with its empty fields.
func v2Entry(method, path, value string) []byte {
	data := []byte{0x08, 7}
	for i, text := range []string{method, path, value} {
		data = protowire.AppendString(protowire.AppendTag(data, protowire.Number(i+2), protowire.BytesType), text)
	}
	return append(data, 0x28, 0, 0x32, 0)
}

func TestDecodeCommitted_TranslatesV2Requests(t *testing.T) {
	header := &etcdserverpb.RequestHeader{ID: 7}
	put := &etcdserverpb.InternalRaftRequest{ID: 7, Put: &etcdserverpb.PutRequest{Key: []byte("PUT")}}
	v3, err := pb.Marshal(put)
	if err != nil {
		t.Fatal(err)
	}
	for name, test := range map[string]struct {
		data []byte
		want *etcdserverpb.InternalRaftRequest
	}{
		"v3 with the ID in field 1": {v3, put},
		"version": {v2Entry("PUT", "/0/version", "3.4.0"), &etcdserverpb.InternalRaftRequest{
			Header: header, ClusterVersionSet: &membershippb.ClusterVersionSetRequest{Ver: "3.4.0"},
		}},
		"attributes": {v2Entry("PUT", "/0/members/1f/attributes", `{"name":"a","clientURLs":["http://a"]}`),
			&etcdserverpb.InternalRaftRequest{Header: header, ClusterMemberAttrSet: &membershippb.ClusterMemberAttrSetRequest{
				Member_ID: 0x1f, MemberAttributes: &membershippb.Attributes{Name: "a", ClientUrls: []string{"http://a"}},
			}}},
		"a client's key": {v2Entry("PUT", "/1/0/version", "9.9.0"), nil},
		"a health check": {v2Entry("QGET", "", ""), nil}, // its empty fields would pass for a Range and a Put
	} {
		if got, err := DecodeCommitted(test.data); err != nil || !pb.Equal(got, test.want) {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
}

func TestValidateProposals_TakesV2RequestsThatAddNoKey(t *testing.T) {
	for _, test := range []struct {
		method, path, value string
		valid               bool
	}{
		{"PUT", "/0/members/1f/attributes", `{"name":"a"}`, true}, {"PUT", "/0/version", "3.5.0", true},
		{"QGET", "", "", true}, {"SYNC", "", "", true}, {"DELETE", "/1/key", "", true},
		{"PUT", "/0/members/1f/attributes", "{", false}, {"PUT", "/1/key", "v", false}, {"POST", "/1/dir", "v", false},
	} {
		err := validateProposals([]*raftpb.Entry{{Data: v2Entry(test.method, test.path, test.value)}})
		if (err == nil) != test.valid {
			t.Errorf("%+v: %v", test, err)
		}
	}
}
