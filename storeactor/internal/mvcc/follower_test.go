package mvcc

import (
	"errors"
	"reflect"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"pgregory.net/rapid"

	"troupe/proto"
	"troupe/storeactor/internal/schema"
	"troupe/storeactor/internal/storetest"
)

// Only the member that proposed an entry has a waiter, and each has its own quota. Neither may change the effect.
func TestFollower_AppliesLikeTheProposer(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		proposer, follower, model := newRig(t), newRig(t), storetest.NewNaive()
		follower.m.quota = 1
		for range 40 {
			request := storetest.DrawRequest(rt, model)
			_, _ = model.Apply(request)
			_, _ = proposer.run(request, true)
			_, _ = follower.run(request, false)
			if proposer.m.revision != follower.m.revision || !reflect.DeepEqual(proposer.unsent, follower.unsent) ||
				!reflect.DeepEqual(proposer.events, follower.events) || !reflect.DeepEqual(proposer.changes, follower.changes) {
				rt.Fatalf("the members differ after %v", request)
			}
		}
	})
}

// etcd-io/etcd#18667: a follower skips the ranges of a txn, but must still fail the txn for them.
func TestFollower_RefusesATxnWithAnUnreadableRange(t *testing.T) {
	for revision, want := range map[int64]error{2: schema.ErrCompacted, -1: schema.ErrCompacted,
		99: schema.ErrFutureRevision} {
		for _, waited := range []bool{true, false} {
			r := newRig(t)
			r.put("a", "1")
			r.must(storetest.CompactAt(r.put("a", "2")))
			r.checkpoint()
			_, err := r.run(txnOf(storetest.OpOfPut("b"), storetest.OpOfRange("a", revision)), waited)
			if waited && !errors.Is(err, want) || r.m.revision != 3 || len(r.unsent) != 0 {
				t.Errorf("range at %d, waiter %t: %v, %d writes", revision, waited, err, len(r.unsent))
			}
		}
	}
}

// etcd sends even read-only auth calls through the log.
func TestFollower_PassesAuthEntriesThatChangeNothing(t *testing.T) {
	r := newRig(t)
	for i, request := range []*pb.InternalRaftRequest{
		{AuthStatus: &pb.AuthStatusRequest{}}, {AuthDisable: &pb.AuthDisableRequest{}},
		{AuthUserList: &pb.AuthUserListRequest{}}, {AuthUserGet: &pb.AuthUserGetRequest{Name: "u"}},
		{AuthRoleList: &pb.AuthRoleListRequest{}}, {AuthRoleGet: &pb.AuthRoleGetRequest{Role: "r"}},
		{Authenticate: &pb.InternalAuthenticateRequest{Name: "u"}},
		// These fail on etcd while there is no user and no role.
		{AuthEnable: &pb.AuthEnableRequest{}}, {AuthUserDelete: &pb.AuthUserDeleteRequest{Name: "u"}},
		{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}},
		{AuthRoleDelete: &pb.AuthRoleDeleteRequest{Role: "r"}},
		{AuthUserAdd: &pb.AuthUserAddRequest{}}, {AuthRoleAdd: &pb.AuthRoleAddRequest{}},
	} {
		_, _ = r.run(request, false)
		if r.m.applied != proto.Index(i+1) || len(r.unsent) != 0 || r.m.authRevision != 1 {
			t.Errorf("%v: applied %d, %d writes, auth revision %d", request, r.m.applied, len(r.unsent), r.m.authRevision)
		}
	}
}
