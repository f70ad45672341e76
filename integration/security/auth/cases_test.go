//go:build slow

package auth

import "testing"

// level is the index in fixture.callers of the first caller who is allowed a request. All later ones are allowed too.
type level int

const (
	anyone level = iota
	_
	anyUser
	readers
	writers
	rootOnly
)

// rpcCase is one row of the matrix. In a request, $member and $peer stand for the server's ID and peer URL.
type rpcCase struct {
	method, request string
	level           level
	// restore runs after each call that was allowed.
	restore func(*testing.T, *fixture)
	// differs is the reason why the row is not etcd's.
	differs string
}

func row(l level, method, request string) rpcCase {
	return rpcCase{method: method, request: request, level: l}
}

func (c rpcCase) then(restore func(*testing.T, *fixture)) rpcCase {
	c.restore = restore
	return c
}

func (c rpcCase) unlikeEtcd(reason string) rpcCase {
	c.differs = reason
	return c
}

// seed creates what the cases need. Lease 1 holds a key below /a/, lease 2 the locks and elections, lease 3 nothing.
func seed(t *testing.T, f *fixture) {
	grantLeaseWithKey(t, f)
	f.root.do(t, "Lease/LeaseGrant", `{"ID":2,"TTL":3600}`)
	grantEmptyLease(t, f)
	f.root.do(t, "Election/Campaign", `{"name":'/a/election',"lease":2}`)
}

func grantLeaseWithKey(t *testing.T, f *fixture) {
	f.root.do(t, "Lease/LeaseGrant", `{"ID":1,"TTL":3600}`)
	f.root.do(t, "KV/Put", `{"key":'/a/leased',"lease":1}`)
}

func grantEmptyLease(t *testing.T, f *fixture) {
	f.root.do(t, "Lease/LeaseGrant", `{"ID":3,"TTL":3600}`)
}

func enableAgain(t *testing.T, f *fixture) { f.enable(t) }

const troupeOnly = "etcd has no such service"

// rpcCases run in this order, once for each transport.
var rpcCases = []rpcCase{
	row(readers, "KV/Range", `{"key":'/a/k'}`),
	row(readers, "KV/Range", `{"key":'/a/',"range_end":'/a0',"serializable":true,"count_only":true}`),
	row(readers, "KV/Range", `{"key":'/a/k',"revision":1000000}`),
	row(rootOnly, "KV/Range", `{"key":'/a/',"range_end":'/b0'}`),
	row(readers, "KV/RangeStream", `{"key":'/a/',"range_end":'/a0'}`),
	row(rootOnly, "KV/RangeStream", `{"key":'/a/',"range_end":'\0',"serializable":true}`),
	row(writers, "KV/Put", `{"key":'/a/k'}`),
	row(writers, "KV/Put", `{"key":'/a/k',"lease":99}`),
	row(rootOnly, "KV/Put", `{"key":'/b/k'}`),
	row(writers, "KV/DeleteRange", `{"key":'/a/absent'}`),
	row(anyone, "KV/Txn", `{}`),
	row(anyone, "KV/Txn", `{"success":[{"request_txn":{}}]}`),
	row(readers, "KV/Txn", `{"success":[{"request_range":{"key":'/a/k'}}]}`),
	row(readers, "KV/Txn", `{"success":[{"request_range":{"key":'/a/k',"serializable":true}}]}`),
	row(writers, "KV/Txn", `{"failure":[{"request_put":{"key":'/a/k'}}]}`),
	row(rootOnly, "KV/Compact", `{"revision":1}`),
	row(readers, "Watch/Watch", `{"create_request":{"key":'/a/k'}}`),
	row(rootOnly, "Watch/Watch", `{"create_request":{}}`),

	row(anyUser, "Lease/LeaseGrant", `{"TTL":3600}`),
	row(writers, "Lease/LeaseRevoke", `{"ID":1}`).then(grantLeaseWithKey),
	row(anyUser, "Lease/LeaseRevoke", `{"ID":3}`).then(grantEmptyLease),
	row(anyUser, "Lease/LeaseRevoke", `{"ID":99}`),
	row(writers, "Lease/LeaseKeepAlive", `{"ID":1}`),
	row(anyUser, "Lease/LeaseKeepAlive", `{"ID":3}`),
	row(anyUser, "Lease/LeaseKeepAlive", `{"ID":99}`),
	row(anyUser, "Lease/LeaseTimeToLive", `{"ID":1}`),
	row(readers, "Lease/LeaseTimeToLive", `{"ID":1,"keys":true}`),
	row(anyUser, "Lease/LeaseTimeToLive", `{"ID":99,"keys":true}`),
	row(readers, "Lease/LeaseLeases", `{}`),

	row(anyUser, "Cluster/MemberList", `{}`),
	row(anyUser, "Cluster/MemberList", `{"linearizable":true}`),
	row(rootOnly, "Cluster/MemberAdd", `{"peerURLs":["$peer"],"isLearner":true}`),
	row(rootOnly, "Cluster/MemberRemove", `{"ID":1}`),
	row(rootOnly, "Cluster/MemberUpdate", `{"ID":"$member","peerURLs":["$peer"]}`),
	row(rootOnly, "Cluster/MemberPromote", `{"ID":1}`),

	row(anyUser, "Maintenance/Alarm", `{}`),
	row(rootOnly, "Maintenance/Alarm", `{"action":"ACTIVATE","memberID":"$member","alarm":"NOSPACE"}`),
	row(rootOnly, "Maintenance/Alarm", `{"action":"DEACTIVATE","memberID":"$member","alarm":"NOSPACE"}`),
	row(anyUser, "Maintenance/Status", `{}`),
	row(rootOnly, "Maintenance/Defragment", `{}`),
	row(rootOnly, "Maintenance/Hash", `{}`),
	row(rootOnly, "Maintenance/HashKV", `{}`),
	row(rootOnly, "Maintenance/Snapshot", `{}`),
	row(rootOnly, "Maintenance/MoveLeader", `{"targetID":"$member"}`),
	row(rootOnly, "Maintenance/Downgrade", `{"action":"VALIDATE","version":"3.6"}`),
	row(rootOnly, "Maintenance/Downgrade", `{"action":"CANCEL"}`),

	row(anyone, "Auth/AuthStatus", `{}`),
	row(anyone, "Auth/Authenticate", credentials("stranger")),
	row(anyone, "Auth/Authenticate", credentials("nobody")),
	row(rootOnly, "Auth/AuthEnable", `{}`),
	row(rootOnly, "Auth/UserAdd", credentials("u")),
	row(rootOnly, "Auth/RoleAdd", `{"name":"r"}`),
	row(rootOnly, "Auth/UserGrantRole", `{"user":"u","role":"r"}`),
	row(rootOnly, "Auth/RoleGrantPermission", `{"name":"r","perm":{"key":'/a/k'}}`),
	row(rootOnly, "Auth/UserChangePassword", credentials("u")),
	row(rootOnly, "Auth/UserGet", `{"name":"u"}`),
	row(rootOnly, "Auth/UserGet", `{"name":"nobody"}`),
	row(writers, "Auth/UserGet", `{"name":"writer"}`),
	row(rootOnly, "Auth/RoleGet", `{"role":"r"}`),
	row(writers, "Auth/RoleGet", `{"role":"writer"}`),
	row(rootOnly, "Auth/UserList", `{}`),
	row(rootOnly, "Auth/RoleList", `{}`),
	row(rootOnly, "Auth/RoleRevokePermission", `{"role":"r","key":'/a/k'}`),
	row(rootOnly, "Auth/UserRevokeRole", `{"name":"u","role":"r"}`),
	row(rootOnly, "Auth/RoleDelete", `{"role":"r"}`),
	row(rootOnly, "Auth/UserDelete", `{"name":"u"}`),
	row(rootOnly, "Auth/AuthDisable", `{}`).then(enableAgain),

	row(writers, "Lock/Lock", `{"name":'/a/lock',"lease":2}`),
	row(writers, "Lock/Unlock", `{"key":'/a/lock/2'}`),
	row(writers, "Election/Campaign", `{"name":'/a/election',"lease":2}`),
	row(writers, "Election/Proclaim", `{"leader":{"name":'/a/election',"key":'/a/election/2',"rev":5,"lease":2}}`),
	row(readers, "Election/Leader", `{"name":'/a/election'}`),
	row(readers, "Election/Observe", `{"name":'/a/election'}`).unlikeEtcd("etcd ends a refused stream without an error"),
	row(writers, "Election/Resign", `{"leader":{"name":'/a/election',"key":'/a/election/2',"rev":1,"lease":2}}`),

	row(anyone, "Health/Check", `{}`),
	row(anyone, "Health/List", `{}`),
	row(anyone, "Health/Watch", `{}`),
	row(anyUser, "Times/Revisions", `{}`).unlikeEtcd(troupeOnly),
	row(rootOnly, "Introspect/Get", `{}`).unlikeEtcd(troupeOnly),
	row(rootOnly, "Introspect/Keyspace", `{}`).unlikeEtcd(troupeOnly),
	row(rootOnly, "Introspect/Watch", `{}`).unlikeEtcd(troupeOnly),
}
