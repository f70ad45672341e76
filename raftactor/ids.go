package raftactor

import (
	"time"

	"troupe/proto"
	"troupe/raftactor/internal/membership"
)

// NewMemberID computes the id of a member of a new cluster, as etcd does.
func NewMemberID(peerURLs []string, token string) proto.MemberID {
	return membership.NewMemberID(peerURLs, token)
}

// AddedMemberID computes the id of a member that is added to a running cluster, as etcd does.
func AddedMemberID(peerURLs []string, now time.Time) proto.MemberID {
	return membership.AddedMemberID(peerURLs, now)
}

// NewClusterID computes the id of a new cluster, as etcd does.
func NewClusterID(members []proto.Member) proto.ClusterID { return membership.NewClusterID(members) }
