package datafiles

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	gproto "google.golang.org/protobuf/proto"

	"troupe/authactor"
	"troupe/proto"
	"troupe/storeactor"
)

// A member that finds no quorum after a restart serves its own data, up to the commit index in its WAL. That index is
// written late. Suppose that m1 acknowledges `auth enable`, and all members lose power. m1 restarts alone, and has the
// entry but not its commit: it would give the whole database to anybody. It cannot apply the entry either, which may
// never have been committed. So it serves nothing until a quorum has decided, as etcd does after every restart.
// --force-new-cluster decides in the quorum's place, and keeps the entry.

// UnconfirmedWithdrawals has the indexes of the last entries that may end somebody's access, among those beyond the
// WAL's commit index at the start. An index is 0 if there is none.
type UnconfirmedWithdrawals struct {
	// enable matters while authentication is off, and other while it is on.
	enable, other proto.Index
}

// UnconfirmedWithdrawals finds none in a new WAL.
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

// MissingFrom reports whether state may still admit somebody whose access was withdrawn.
func (u UnconfirmedWithdrawals) MissingFrom(state *storeactor.State) bool {
	if state.AuthEnabled {
		return state.Applied < u.other
	}
	return state.Applied < u.enable
}
