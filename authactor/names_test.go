package authactor

import (
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	gproto "google.golang.org/protobuf/proto"
)

func TestPolicy_StoresAndListsNamesThatAreNotUTF8(t *testing.T) {
	const name = "jos\xe9"
	m := newTestMember(t, Config{})
	m.commit(&pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{Name: name}})
	m.commit(&pb.InternalRaftRequest{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: name}})
	granted, err := m.Policy().Apply(100,
		&pb.InternalRaftRequest{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: name, Role: name}})
	check(t, err, nil)
	if record := string(granted.Writes[0].Value); record != "\x0a\x04"+name+"\x1a\x04"+name+"\x22\x00" {
		t.Errorf("stored %q", record)
	}
	loaded, err := LoadPolicy(granted.Writes)
	check(t, err, nil)
	if roles := loaded.(*Policy).User(name).Roles; !slices.Equal(roles, []string{name}) {
		t.Errorf("loaded the roles %q", roles)
	}
	for _, r := range []*pb.InternalRaftRequest{{AuthUserList: &pb.AuthUserListRequest{}},
		{AuthRoleList: &pb.AuthRoleListRequest{}}, {AuthUserGet: &pb.AuthUserGetRequest{Name: name}}} {
		outcome, err := granted.Policy.(*Policy).Apply(101, r)
		check(t, err, nil)
		var list pb.AuthRoleListResponse // the three responses have one layout
		check(t, gproto.Unmarshal(outcome.Response, &list), nil)
		if !slices.Contains(list.Roles, "jos\uFFFD") {
			t.Errorf("%v: %q", r, list.Roles)
		}
	}
}
