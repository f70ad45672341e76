package guard

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/gateway/internal/rpcerr"
	"troupe/proto"
	"troupe/raftactor"
)

// Who may make a call, beside root. The permissions of these users are in grants.
var (
	onlyRoot    []string
	readersOfA  = []string{"reader", "owner", "narrow"}
	readersOfAB = []string{"reader", "owner"}
	writersOfA  = []string{"writer", "owner", "narrow"}
	writersOfAB = []string{"writer", "owner"}
	ownersOfA   = []string{"owner", "narrow"}
	ownersOfAB  = []string{"owner"}
	allUsers    = []string{"reader", "writer", "owner", "narrow", "stranger"}
	everybody   = append([]string{anonymous}, allUsers...)
)

// attempt makes one call, and returns what the handler would get.
type attempt func(context.Context, *rig) (any, error)

type entry = pb.InternalRaftRequest

// call is a row of the table. Its name begins with that of the Guard's method.
type call struct {
	name      string
	scope     scope
	permitted []string
	attempt   attempt
}

var (
	keyA, keyC = []byte("a"), []byte("c")
	getA       = &pb.RangeRequest{Key: keyA}
	getAB      = &pb.RangeRequest{Key: keyA, RangeEnd: keyC}
	getOpAB    = &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: getAB}}
)

var calls = []call{
	{"Range of a key", local, readersOfA, func(ctx context.Context, r *rig) (any, error) { return r.Range(ctx, getA) }},
	{"Range of keys", local, readersOfAB, func(ctx context.Context, r *rig) (any, error) { return r.Range(ctx, getAB) }},
	{"RangeChunk", local, readersOfAB, func(ctx context.Context, r *rig) (any, error) {
		return r.RangeChunk(ctx, getAB, keyA, 1)
	}},
	{"CountFrom", local, readersOfAB, func(ctx context.Context, r *rig) (any, error) {
		return r.CountFrom(ctx, getAB, keyA)
	}},
	{"ReadTxn that compares", local, readersOfA, readTxn(&pb.TxnRequest{Compare: []*pb.Compare{{Key: keyA}}})},
	{"ReadTxn that reads on failure", local, readersOfAB, readTxn(&pb.TxnRequest{Failure: []*pb.RequestOp{getOpAB}})},
	{"OpenWatch of a key", clusterWide, readersOfA, watch(keyA, nil)},
	{"OpenWatch of keys", clusterWide, readersOfAB, watch(keyA, keyC)},
	{"OpenWatch of all keys", clusterWide, onlyRoot, watch(nil, []byte{0})},

	{"Propose a put", clusterWide, writersOfA, propose(&entry{Put: &pb.PutRequest{Key: keyA}})},
	{"Propose a put that returns the old value", clusterWide, ownersOfA,
		propose(&entry{Put: &pb.PutRequest{Key: keyA, PrevKv: true}})},
	{"Propose a put with another key's lease", clusterWide, writersOfAB,
		propose(&entry{Put: &pb.PutRequest{Key: keyA, Lease: leaseOfB}})},
	{"Propose a deletion", clusterWide, writersOfAB,
		propose(&entry{DeleteRange: &pb.DeleteRangeRequest{Key: keyA, RangeEnd: keyC}})},
	{"Propose a transaction that reads and writes", clusterWide, ownersOfAB,
		propose(&entry{Txn: &pb.TxnRequest{Success: []*pb.RequestOp{putOp(keyA)}, Failure: []*pb.RequestOp{getOpAB}}})},
	{"Propose an empty transaction", clusterWide, allUsers, propose(&entry{Txn: &pb.TxnRequest{}})},
	{"ValuesReturned by a deletion", clusterWide, ownersOfAB,
		valuesReturned(&entry{DeleteRange: &pb.DeleteRangeRequest{Key: keyA, RangeEnd: keyC, PrevKv: true}})},
	{"ValuesReturned by a transaction", clusterWide, ownersOfAB,
		valuesReturned(&entry{Txn: &pb.TxnRequest{Success: []*pb.RequestOp{putOp(keyA), getOpAB}}})},
	{"RefuseTxn", clusterWide, writersOfA, func(ctx context.Context, r *rig) (any, error) {
		return succeeded(r.RefuseTxn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{putOp(keyA)}}, nil))
	}},
	{"Withdraw", clusterWide, writersOfA, func(ctx context.Context, r *rig) (any, error) {
		return r.Withdraw(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{putOp(keyA)}}, keyA, false)
	}},

	{"Propose a lease", clusterWide, allUsers, propose(&entry{LeaseGrant: &pb.LeaseGrantRequest{ID: 3}})},
	{"Propose to revoke a lease", clusterWide, writersOfAB,
		propose(&entry{LeaseRevoke: &pb.LeaseRevokeRequest{ID: leaseOfB}})},
	{"Propose to revoke a lease without keys", clusterWide, allUsers,
		propose(&entry{LeaseRevoke: &pb.LeaseRevokeRequest{ID: 3}})},
	{"Renew", clusterWide, writersOfAB, func(ctx context.Context, r *rig) (any, error) { return r.Renew(ctx, leaseOfB) }},
	{"Renew without keys", clusterWide, allUsers,
		func(ctx context.Context, r *rig) (any, error) { return r.Renew(ctx, 3) }},
	{"Remaining", clusterWide, allUsers, func(ctx context.Context, r *rig) (any, error) {
		seconds, _, _, err := r.Remaining(ctx, leaseOfB)
		return seconds, err
	}},
	{"LeaseKeys", clusterWide, readersOfAB,
		func(ctx context.Context, r *rig) (any, error) { return r.LeaseKeys(ctx, leaseOfB) }},
	{"ReadLease", clusterWide, readersOfAB, func(ctx context.Context, r *rig) (any, error) {
		return r.ReadLease(ctx, leaseOfB, func() (*proto.Result, error) { return r.reach("ReadLease"), nil })
	}},
	{"ListLeases", clusterWide, readersOfAB, func(ctx context.Context, r *rig) (any, error) { return r.ListLeases(ctx) }},

	{"State", local, allUsers, func(ctx context.Context, r *rig) (any, error) { return r.State(ctx, "Status") }},
	{"HashKV", local, onlyRoot, func(ctx context.Context, r *rig) (any, error) { return r.HashKV(ctx, 1) }},
	{"Housekeeping", local, onlyRoot,
		func(ctx context.Context, r *rig) (any, error) { return r.Housekeeping(ctx, "Snapshot") }},
	{"Download", local, onlyRoot, func(ctx context.Context, r *rig) (any, error) {
		store, _, err := r.Download(ctx)
		return store, err
	}},
	{"Propose a compaction", clusterWide, onlyRoot, propose(&entry{Compaction: &pb.CompactionRequest{}})},
	{"Propose an alarm", clusterWide, onlyRoot, propose(&entry{Alarm: &pb.AlarmRequest{}})},
	{"ChangeMembers", clusterWide, onlyRoot, func(ctx context.Context, r *rig) (any, error) {
		return r.ChangeMembers(ctx, raftactor.RemoveMember, proto.Member{ID: 2})
	}},
	{"MoveLeader", clusterWide, onlyRoot,
		func(ctx context.Context, r *rig) (any, error) { return succeeded(r.MoveLeader(ctx, 2)) }},
	{"RequireRoot", clusterWide, onlyRoot,
		func(ctx context.Context, r *rig) (any, error) { return succeeded(r.RequireRoot(ctx, "Downgrade")) }},

	{"Propose to disable auth", clusterWide, onlyRoot, propose(&entry{AuthDisable: &pb.AuthDisableRequest{}})},
	{"Propose a role for a user", clusterWide, onlyRoot,
		propose(&entry{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "owner", Role: "root"}})},
	{"HashPassword", clusterWide, onlyRoot, func(ctx context.Context, r *rig) (any, error) {
		return r.HashPassword(ctx, &entry{AuthUserChangePassword: &pb.AuthUserChangePasswordRequest{Name: "owner"}}, "new")
	}},
	{"ReadAuth of the status", clusterWide, everybody, readAuth(&entry{AuthStatus: &pb.AuthStatusRequest{}})},
	{"ReadAuth of a user", clusterWide, []string{"reader"},
		readAuth(&entry{AuthUserGet: &pb.AuthUserGetRequest{Name: "reader"}})},
	{"ReadAuth of a role", clusterWide, []string{"writer"},
		readAuth(&entry{AuthRoleGet: &pb.AuthRoleGetRequest{Role: "writer"}})},
	{"ReadAuth of all users", clusterWide, onlyRoot, readAuth(&entry{AuthUserList: &pb.AuthUserListRequest{}})},
}

// unchecked are the methods of Guard that need no permission, each with the reason.
var unchecked = map[string]string{
	"Enabled":       "it tells what AuthStatus tells everybody",
	"Login":         "the password is the permission",
	"Record":        "it only writes to the audit log",
	"RefuseInvalid": "it only refuses",
}

func succeeded(err error) (bool, error) { return err == nil, err }

func propose(request *entry) attempt {
	return func(ctx context.Context, r *rig) (any, error) { return r.Propose(ctx, protobuf.CloneOf(request)) }
}

func valuesReturned(request *entry) attempt {
	return func(ctx context.Context, r *rig) (any, error) { return r.ValuesReturned(ctx, request) }
}

func readAuth(request *entry) attempt {
	return func(ctx context.Context, r *rig) (any, error) { return r.ReadAuth(ctx, request) }
}

func readTxn(request *pb.TxnRequest) attempt {
	return func(ctx context.Context, r *rig) (any, error) { return r.ReadTxn(ctx, request) }
}

func watch(key, end []byte) attempt {
	return func(ctx context.Context, r *rig) (any, error) {
		if _, err := r.OpenWatch(ctx); err != nil {
			return false, err
		}
		if reason := r.access.Admit(ctx, key, end); reason != "" {
			return false, rpcerr.FromCancelReason(reason)
		}
		return true, nil
	}
}
