package node

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	gproto "google.golang.org/protobuf/proto"

	"troupe/authactor"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/storeactor"
)

// A member that finds no quorum after a restart serves its own data, up to the commit index in its WAL. That index is
// written late. Suppose that m1 acknowledges `auth enable`, and all members lose power. m1 restarts alone, and has the
// entry but not its commit: it would give the whole database to anybody. It cannot apply the entry either, which may
// never have been committed. So it serves nothing until a quorum has decided, as etcd does after every restart.

// unconfirmedWithdrawals has the indexes of the last entries that may end somebody's access, among those beyond the
// WAL's commit index at the start. An index is 0 if there is none.
type unconfirmedWithdrawals struct {
	// enable matters while authentication is off, and other while it is on.
	enable, other proto.Index
}

// findUnconfirmedWithdrawals accepts nil for a new WAL.
func findUnconfirmedWithdrawals(wal *raftactor.Recovered) (found unconfirmedWithdrawals) {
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

// missingFrom reports whether state may still admit somebody whose access was withdrawn.
func (u unconfirmedWithdrawals) missingFrom(state *storeactor.State) bool {
	if state.AuthEnabled {
		return state.Applied < u.other
	}
	return state.Applied < u.enable
}

const unconfirmedWithdrawalAdvice = ". Until then this member answers no reads, because its WAL ends with a " +
	"change of users or permissions that only a quorum can confirm, and that --force-new-cluster would drop. To keep " +
	`it, or to get at the data, stop the member, and see "Continue from a survivor" in docs/recovery.md`
