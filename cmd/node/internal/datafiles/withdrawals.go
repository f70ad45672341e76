package datafiles

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	gproto "google.golang.org/protobuf/proto"

	"troupe/authactor"
	"troupe/proto"
	"troupe/storeactor"
)

// A withdrawal is a raft entry that may take access away from a client, such as `auth enable` or the deletion of a
// user.
//
// A restarted member that finds no quorum normally serves its local data, up to the commit index in its WAL. But the
// commit index reaches the WAL later than the entries do. Suppose that m1 acknowledges `auth enable`, and then all
// members lose power. m1 restarts alone. Its WAL has the entry, but not the commit index that covers it. If m1 served
// its data without the entry, anybody could read the whole database. m1 cannot apply the entry either, because the
// entry may never have been committed.
//
// So a member with such an entry serves nothing until a quorum has committed or replaced the entry, as etcd does after
// every restart. With --force-new-cluster there is no such quorum, and the member keeps the entry.

// UnconfirmedWithdrawals holds the indexes of the last WAL entries that may take access away from a client, and that
// were beyond the WAL's commit index when the member started. An index is 0 if there is no such entry.
type UnconfirmedWithdrawals struct {
	// enable is the index of the last AuthEnable entry, and matters while authentication is off. other is the index of the
	// last other entry that may take access away, and matters while authentication is on.
	enable, other proto.Index
}

// UnconfirmedWithdrawals searches the WAL beyond its commit index for entries that may take access away from a client.
// For a newly created WAL it returns the zero value.
func (f *Files) UnconfirmedWithdrawals() (found UnconfirmedWithdrawals) {
	wal := f.Recovered
	if wal == nil {
		return found
	}
	for _, e := range wal.Entries {
		var r pb.InternalRaftRequest
		switch {
		case e.GetIndex() <= wal.HardState.GetCommit() || gproto.Unmarshal(e.GetData(), &r) != nil:
		case r.AuthEnable != nil:
			found.enable = proto.Index(e.GetIndex())
		case authactor.MayWithdrawAccess(&r):
			found.other = proto.Index(e.GetIndex())
		}
	}
	return found
}

// MissingFrom reports whether state has not yet applied the relevant entry of u. Serving that state could give access
// to a client that has lost it.
func (u UnconfirmedWithdrawals) MissingFrom(state *storeactor.State) bool {
	if state.AuthEnabled {
		return state.Applied < u.other
	}
	return state.Applied < u.enable
}
