//go:build compat

package entries

import (
	"bytes"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/authactor"
	"troupe/proto"
)

// authGenerator makes raft entries of several callers, including those that no proposing member would let through.
type authGenerator struct {
	*generator
	// only37 includes what etcd 3.6 applies differently from 3.7: ranges that end before they begin; NOSPACE, which in
	// 3.6 overlooks nested puts; and a transaction's top-level reads, which 3.6 checks only on the proposing member.
	only37 bool
	// since36 includes alarms, during which etcd 3.5 checks no permissions, and the role root for other users than root.
	// 3.5 can find an outdated record of a user in its read buffer, and then lets a deleted one with that role write.
	since36 bool
}

// entries returns n entries. It follows the auth revision with troupe's policy; if that were wrong, the revision in
// the two databases would differ.
func (g authGenerator) entries(t *testing.T, n int) []*pb.InternalRaftRequest {
	policy, err := authactor.LoadPolicy(nil)
	must(t, err)
	list := make([]*pb.InternalRaftRequest, n)
	for i := range list {
		r, who := g.keyEntry(), proto.Identity{User: g.user(), AuthRevision: policy.Revision()}
		switch {
		case g.since36 && (i%500 == 400 || i%500 == 430): // raised, and cleared 30 entries later
			r = &pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{
				MemberID: 1, Alarm: pb.AlarmType(1 + i/500%2), Action: pb.AlarmRequest_AlarmAction(1 + i%500/430),
			}}
			if !g.only37 {
				r.Alarm.Alarm = pb.AlarmType_CORRUPT
			}
		case !policy.Enabled() && g.chance(4):
			r = []*pb.InternalRaftRequest{
				{AuthUserAdd: &pb.AuthUserAddRequest{Name: "root"}}, {AuthEnable: &pb.AuthEnableRequest{}},
				{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}},
			}[g.random.IntN(3)]
		case g.chance(4):
			if r = g.authEntry(); !g.chance(8) {
				who.User = "root"
			}
		}
		if grant := r.AuthUserGrantRole; !g.since36 && grant.GetRole() == "root" {
			grant.User = "root"
		}
		if g.chance(10) {
			who.AuthRevision = []uint64{0, who.AuthRevision - 1, who.AuthRevision + 1}[g.random.IntN(3)]
		}
		r.Header = &pb.RequestHeader{ID: uint64(i + 1), Username: who.User, AuthRevision: who.AuthRevision}
		if list[i] = r; proto.RootOnlyEntry(r) && policy.CheckEntry(who, r, nil) == nil {
			if outcome, err := policy.Apply(0, r); err == nil {
				policy = outcome.Policy
			}
		}
	}
	return list
}

func (g authGenerator) oneOf(list ...string) string { return list[g.random.IntN(len(list))] }

func (g authGenerator) user() string { return g.oneOf("u", "u", "v", "v", "w", "é", "root", "") }

func (g authGenerator) role() string {
	if g.chance(25) {
		return g.oneOf("root", "")
	}
	return g.oneOf("p", "q", "r")
}

// keyRange draws mostly short ranges, so that dozens of permissions still leave gaps.
func (g authGenerator) keyRange(backward bool) (key, end []byte) {
	key = []byte{byte('A' + g.random.IntN(50))}
	switch n := g.random.IntN(10); {
	case n < 4:
		end = []byte{key[0] + byte(g.random.IntN(4))}
	case n < 5 && key[0] > 'm':
		end = []byte{0}
	case n < 6:
		key, end = append(key, 0), []byte{key[0] + 1}
	case n < 8 && backward:
		end = []byte{key[0] - byte(g.random.IntN(20))}
	}
	return key, end
}

func (g authGenerator) authEntry() *pb.InternalRaftRequest {
	r, hash := &pb.InternalRaftRequest{}, g.oneOf("AAAA", "QkI=", "Q0\nND", "", "!")
	key, end := g.keyRange(g.chance(4))
	if g.chance(40) {
		key = nil
	}
	switch n := g.random.IntN(200); {
	case n < 1:
		r.AuthDisable = &pb.AuthDisableRequest{}
	case n < 2:
		r.AuthRoleDelete = &pb.AuthRoleDeleteRequest{Role: g.role()}
	case n < 6:
		r.AuthUserDelete = &pb.AuthUserDeleteRequest{Name: g.user()}
	case n < 26:
		options := []*authpb.UserAddOptions{nil, {}, {NoPassword: true}}[g.random.IntN(3)]
		r.AuthUserAdd = &pb.AuthUserAddRequest{Name: g.user(), HashedPassword: hash, Options: options}
	case n < 32:
		r.AuthUserChangePassword = &pb.AuthUserChangePasswordRequest{Name: g.user(), HashedPassword: hash}
	case n < 52:
		r.AuthUserGrantRole = &pb.AuthUserGrantRoleRequest{User: g.user(), Role: g.role()}
	case n < 62:
		r.AuthUserRevokeRole = &pb.AuthUserRevokeRoleRequest{Name: g.user(), Role: g.role()}
	case n < 72:
		r.AuthRoleAdd = &pb.AuthRoleAddRequest{Name: g.role()}
	case n < 110:
		r.AuthRoleRevokePermission = &pb.AuthRoleRevokePermissionRequest{Role: g.role(), Key: key, RangeEnd: end}
	case n < 115:
		r.Authenticate = &pb.InternalAuthenticateRequest{Name: g.user(), SimpleToken: tokenSecret}
	case n < 125:
		return []*pb.InternalRaftRequest{
			{AuthUserList: &pb.AuthUserListRequest{}}, {AuthUserGet: &pb.AuthUserGetRequest{Name: g.user()}},
			{AuthRoleList: &pb.AuthRoleListRequest{}}, {AuthRoleGet: &pb.AuthRoleGetRequest{Role: g.role()}},
			{AuthRoleGrantPermission: &pb.AuthRoleGrantPermissionRequest{Name: g.role()}},
		}[n%5]
	default:
		r.AuthRoleGrantPermission = &pb.AuthRoleGrantPermissionRequest{Name: g.role(), Perm: &authpb.Permission{
			PermType: authpb.Permission_Type(g.random.IntN(3)), Key: key, RangeEnd: end,
		}}
	}
	return r
}

func (g authGenerator) keyEntry() *pb.InternalRaftRequest {
	key, end := g.keyRange(g.only37)
	written, _ := g.keyRange(false)
	lease := 1 + g.random.Int64N(4)
	put := &pb.PutRequest{Key: written, Value: bytes.Clone(key), PrevKv: g.chance(3)}
	if g.chance(3) {
		put.Lease = lease
	}
	deletion := &pb.DeleteRangeRequest{Key: key, RangeEnd: end, PrevKv: g.chance(3)}
	txn := &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: put}}}}
	mustNest := false
	switch n := g.random.IntN(40); {
	case n < 3:
		return &pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: lease, TTL: 100_000}}
	case n < 5:
		return &pb.InternalRaftRequest{LeaseRevoke: &pb.LeaseRevokeRequest{ID: lease}}
	case n < 6: // deletes nothing, so that every permitted write stays in the database
		return &pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: 1}}
	case n < 14:
		return &pb.InternalRaftRequest{Put: put}
	case n < 20:
		return &pb.InternalRaftRequest{DeleteRange: deletion}
	case n < 28:
		txn.Compare, txn.Failure = []*pb.Compare{{Key: key, RangeEnd: end}}, txn.Success
	case n < 34:
		txn.Failure = []*pb.RequestOp{{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: deletion}}}
	default:
		mustNest = !g.only37
		read := &pb.RangeRequest{Key: key, RangeEnd: end}
		txn.Failure = []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: read}}}
	}
	if g.chance(3) || mustNest {
		txn = &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestTxn{RequestTxn: txn}}}}
	}
	return &pb.InternalRaftRequest{Txn: txn}
}
