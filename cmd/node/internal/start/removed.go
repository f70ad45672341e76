package start

import (
	"fmt"
	"slices"

	"troupe/cmd/internal/findings"
	"troupe/cmd/node/internal/config"
	"troupe/proto"
	"troupe/raftactor"
)

// Suppose that m1 is started with --force-new-cluster, which removes m2 and m3. The logs of m2 and m3 never show that
// removal, so they learn of it only from m1's response, and exit. If they then forgot the removal, a supervisor would
// keep restarting them, and they would form a quorum of their own as soon as m1 was down. So a member stores such a
// removal as a finding, a record in the file member/findings, which makes its later starts fail.

// RemovedBy returns the finding that a member stores when peer responds that --force-new-cluster has removed the
// member.
func RemovedBy(cfg *config.Config, peer proto.MemberID) proto.Finding {
	return proto.Finding{Kind: proto.Removed, File: config.DataDir(cfg), Evidence: peer.String(),
		Reason: fmt.Sprintf("member %s has answered that this member was removed from the cluster", peer)}
}

// checkRemoved returns raftactor.ErrRemovedFromCluster if a finding, a record in the file member/findings, shows that a
// peer has reported this member's removal. Call it only for intact files, because a member with corrupt files and
// --initial-cluster-state=auto may repair itself after such a removal.
//
// The finding is ignored if the member's own files list that peer as removed. In that case somebody has continued from
// these files on purpose, with a program that does not read findings, such as etcd.
func checkRemoved(stored findings.List, members *proto.Membership) error {
	told, found := stored.Of(proto.Removed)
	isTeller := func(id proto.MemberID) bool { return id.String() == told.Evidence }
	if !found || slices.ContainsFunc(members.Removed, isTeller) {
		return nil
	}
	return raftactor.ErrRemovedFromCluster
}
