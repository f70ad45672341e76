package intake

import (
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/gateway/internal/rpcerr"
	"troupe/gateway/internal/upstream"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/storeactor"
)

// Disk is a Raft that refuses requests which need space while the disk of the store's database is full. What needs
// none goes on, because it may free some, until so much waits for the disk that the store would have to stop: then
// reads would wait too. What is refused was not proposed, so a client may try again elsewhere or later; nothing has to
// be cleared when space is back, unlike after the alarm NOSPACE, which would also stop members that have space.
func Disk(raft upstream.Raft, store interface{ FileStatus() storeactor.FileStatus }) upstream.Raft {
	return guardedRaft{Raft: raft, fileStatus: store.FileStatus}
}

type guardedRaft struct {
	upstream.Raft
	fileStatus func() storeactor.FileStatus
}

// Propose refuses with storeactor.ErrDiskFull, or proposes.
func (d guardedRaft) Propose(ctx context.Context, r *pb.InternalRaftRequest) (*proto.Result, error) {
	if lacksSpace(d.fileStatus(), r) {
		return nil, storeactor.ErrDiskFull
	}
	return d.Raft.Propose(ctx, r)
}

func lacksSpace(status storeactor.FileStatus, r *pb.InternalRaftRequest) bool {
	return status.Full() && (storeactor.QuotaCost(r) > 0 || status.Crowded() && r.Alarm == nil)
}

// ChangeMembers is the same for a change of the members, which takes next to no space.
func (d guardedRaft) ChangeMembers(ctx context.Context, verb raftactor.MemberVerb, m proto.Member) (
	*proto.Membership, error) {
	if status := d.fileStatus(); status.Full() && status.Crowded() {
		return nil, storeactor.ErrDiskFull
	}
	return d.Raft.ChangeMembers(ctx, verb, m)
}

// redirectIfFull sends a write that was refused for this member's disk to another member, if one would take it.
func (in *Intake) redirectIfFull(err error) error {
	full := errors.Is(err, storeactor.ErrDiskFull) || errors.Is(err, raftactor.ErrNoSpace)
	if full && in.cfg.LeaderHasSpace != nil && in.cfg.LeaderHasSpace() {
		return rpcerr.ErrTryElsewhere
	}
	return err
}
