package start

import (
	"fmt"
	"slices"

	"troupe/cmd/internal/findings"
	"troupe/cmd/node/internal/config"
	"troupe/proto"
	"troupe/raftactor"
)

// The log of a member that --force-new-cluster has removed never shows that. Only a peer's answer does. If such members
// forgot it, a supervisor would restart them until the forced member is down, and then they would find a quorum.

// RemovedBy is the finding of a member that a peer has told of such a removal.
func RemovedBy(cfg *config.Config, peer proto.MemberID) proto.Finding {
	return proto.Finding{Kind: proto.Removed, File: config.DataDir(cfg), Evidence: peer.String(),
		Reason: fmt.Sprintf("member %s has answered that this member was removed from the cluster", peer)}
}

// checkRemoved takes sound files, because a damaged member with auto may repair itself after such a removal. Files that
// have removed that peer in turn were continued on purpose, by a program that does not know the finding.
func checkRemoved(stored findings.List, members *proto.Membership) error {
	told, found := stored.Of(proto.Removed)
	isTeller := func(id proto.MemberID) bool { return id.String() == told.Evidence }
	if !found || slices.ContainsFunc(members.Removed, isTeller) {
		return nil
	}
	return raftactor.ErrRemovedFromCluster
}
