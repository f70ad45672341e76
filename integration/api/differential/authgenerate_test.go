//go:build compat

package differential

import (
	"strings"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"pgregory.net/rapid"
)

// authSetup starts every script, so that its users have something to lose.
const authSetup = `AuthEnable
UserAdd name:"root" password:"one"
AuthEnable
UserGrantRole user:"root" role:"root"
UserAdd name:"alice" password:"one"
UserAdd name:"bob" password:"one"
RoleAdd name:"r1"
RoleAdd name:"r2"
RoleGrantPermission name:"r1" perm:{permType:READWRITE key:"a" range_end:"b"}
RoleGrantPermission name:"r2" perm:{permType:READWRITE key:"b" range_end:"c/3"}
UserGrantRole user:"alice" role:"r1"
UserGrantRole user:"alice" role:"r2"
UserGrantRole user:"bob" role:"r2"
AuthEnable`

// authSteps generates the next step of a script with several callers.
func authSteps(w *authWorld) *rapid.Generator[step] {
	return rapid.Custom(func(t *rapid.T) step {
		s := authDice{dice{t, w.world}, w}.step()
		s.request = asReceived(s.request)
		return s
	})
}

// authDice draws steps, aiming at the users and permissions that exist.
type authDice struct {
	dice
	auth *authWorld
}

func (d authDice) step() step {
	s, caller := step{}, root
	switch {
	case d.rare(10):
		return step{verb: pick(d.dice, verbKill, verbRestart)}
	case len(d.auth.alarms) > 0 && d.rare(4):
		a := d.auth.alarms[0]
		s = call("Alarm", &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, MemberID: a.MemberID, Alarm: a.Alarm})
	case !d.auth.enabled && d.rare(3):
		s = pick(d.dice, call("AuthEnable", &pb.AuthEnableRequest{}),
			call("UserAdd", &pb.AuthUserAddRequest{Name: root, Password: "one"}),
			call("UserGrantRole", &pb.AuthUserGrantRoleRequest{User: root, Role: root}))
	case d.rare(3):
		if s = pick(d.dice, d.userChange, d.roleChange)(); d.rare(2) {
			caller = d.caller()
		}
	default:
		s, caller = pick(d.dice, d.keyCall, d.keyCall, d.keyCall, d.keyCall, d.leaseCall, d.otherCall)(), d.caller()
	}
	if _, known := d.auth.passwords[caller]; known && d.auth.enabled && !d.auth.fresh[caller] && !d.rare(3) {
		return d.auth.login(caller)
	}
	s.caller = caller
	return s
}

// caller draws a user, nobody, or a token that no server has issued.
func (d authDice) caller() string {
	if d.rare(3) {
		return pick(d.dice, "", "", "", "junk", "unknown.1", "a.b.c")
	}
	return pick(d.dice, "alice", "alice", "alice", "bob", "bob", "carol", root)
}

func (d authDice) user() string {
	if d.rare(3) {
		return pick(d.dice, root, root, "", "Root", "é\x00")
	}
	return pick(d.dice, "alice", "bob", "carol")
}

func (d authDice) role() string {
	if d.rare(4) {
		return pick(d.dice, root, root, "", "é\x00")
	}
	return pick(d.dice, "r1", "r2", "r3")
}

const notBase64 = "not-base64!"

// password draws a plain and a hashed password. Root always gets one that works, or the script would be locked out.
func (d authDice) password(user string) (plain, hashed string) {
	if user == root || !d.rare(2) {
		return pick(d.dice, "one", "two"), ""
	}
	return pick(d.dice, "", "", "one", strings.Repeat("p", 72), strings.Repeat("p", 73)),
		pick(d.dice, "", "", "bm90IGJjcnlwdA==", notBase64)
}

func (d authDice) userChange() step {
	user := d.user()
	plain, hashed := d.password(user)
	switch n := d.below(32); {
	case n < 8:
		if plain == "" {
			hashed = "" // troupe would store the hash, while etcd sets the empty password
		}
		r := &pb.AuthUserAddRequest{Name: user, Password: plain, HashedPassword: hashed}
		if d.rare(2) {
			r.Options = &authpb.UserAddOptions{NoPassword: user != root && d.rare(1)}
		}
		return call("UserAdd", r)
	case n < 10:
		return call("UserDelete", &pb.AuthUserDeleteRequest{Name: user})
	case n < 13:
		return call("UserChangePassword",
			&pb.AuthUserChangePasswordRequest{Name: user, Password: plain, HashedPassword: hashed})
	case n < 26:
		return call("UserGrantRole", &pb.AuthUserGrantRoleRequest{User: user, Role: d.role()})
	case n < 29:
		return call("UserRevokeRole", &pb.AuthUserRevokeRoleRequest{Name: user, Role: d.role()})
	case n < 31:
		return call("AuthDisable", &pb.AuthDisableRequest{})
	}
	return call("AuthEnable", &pb.AuthEnableRequest{})
}

func (d authDice) roleChange() step {
	role, perm := d.role(), &authpb.Permission{Key: d.key()}
	perm.RangeEnd = d.rangeEnd(perm.Key)
	n := d.below(32)
	if grants := d.auth.grants; len(grants) > 0 && (n < 6 || d.rare(3)) {
		earlier := pick(d.dice, grants...)
		role, perm.Key, perm.RangeEnd = earlier.Name, earlier.Perm.Key, earlier.Perm.RangeEnd
	}
	switch {
	case n < 7:
		return call("RoleRevokePermission",
			&pb.AuthRoleRevokePermissionRequest{Role: role, Key: perm.Key, RangeEnd: perm.RangeEnd})
	case n < 12:
		return call("RoleAdd", &pb.AuthRoleAddRequest{Name: role})
	case n < 13:
		return call("RoleDelete", &pb.AuthRoleDeleteRequest{Role: role})
	case n < 14:
		perm = nil
	case n < 15:
		perm.PermType = 99
	default:
		perm.PermType = authpb.Permission_Type(d.below(3))
	}
	return call("RoleGrantPermission", &pb.AuthRoleGrantPermissionRequest{Name: role, Perm: perm})
}

func (d authDice) keyCall() step {
	switch d.below(10) {
	case 0, 1, 2:
		return call("Put", d.put())
	case 3:
		return call("DeleteRange", d.deleteRange())
	case 4:
		return call("Range", d.rangeRequest())
	case 5:
		r := d.rangeStream()
		r.SortTarget = pb.RangeRequest_KEY // etcd loses keys with any other
		return call(verbRangeStream, r)
	case 6:
		return call(verbWatchOnce, d.watchCreate())
	case 7:
		return call("Txn", d.txn(0))
	}
	return call("Txn", d.narrowTxn(d.below(txnDepthMax)))
}

// narrowTxn nests a single comparison or operation, so that no other denial can hide a missing check.
func (d authDice) narrowTxn(depth int) *pb.TxnRequest {
	var op *pb.RequestOp
	switch {
	case depth > 0:
		op = &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: d.narrowTxn(depth - 1)}}
	case d.rare(2):
		return &pb.TxnRequest{Compare: []*pb.Compare{d.compare()}}
	default:
		op = d.op(txnDepthMax)
	}
	if d.rare(2) {
		return &pb.TxnRequest{Failure: []*pb.RequestOp{op}}
	}
	return &pb.TxnRequest{Success: []*pb.RequestOp{op}}
}

func (d authDice) leaseCall() step {
	grant := call("LeaseGrant", d.grant())
	return pick(d.dice, grant, grant, grant,
		call("Put", &pb.PutRequest{Key: d.key(), Lease: d.lease()}),
		call("LeaseRevoke", &pb.LeaseRevokeRequest{ID: d.lease()}),
		call("LeaseTimeToLive", &pb.LeaseTimeToLiveRequest{ID: d.lease(), Keys: !d.rare(2)}),
		call(verbKeepAliveOnce, &pb.LeaseKeepAliveRequest{ID: d.lease()}),
		call("LeaseLeases", &pb.LeaseLeasesRequest{}))
}

func (d authDice) otherCall() step {
	password, _ := d.password("")
	alarm := call("Alarm", d.alarm())
	return pick(d.dice, alarm, alarm, alarm, alarm,
		call("Authenticate", &pb.AuthenticateRequest{Name: d.user(), Password: password}),
		call("AuthStatus", &pb.AuthStatusRequest{}),
		call("UserGet", &pb.AuthUserGetRequest{Name: d.user()}), call("UserList", &pb.AuthUserListRequest{}),
		call("RoleGet", &pb.AuthRoleGetRequest{Role: d.role()}), call("RoleList", &pb.AuthRoleListRequest{}),
		call("Compact", &pb.CompactionRequest{Revision: d.revision(), Physical: true}),
		call("HashKV", &pb.HashKVRequest{Revision: d.hashRevision()}),
		call("Status", &pb.StatusRequest{}), call("MemberList", &pb.MemberListRequest{Linearizable: d.rare(1)}))
}
