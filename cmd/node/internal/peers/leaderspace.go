package peers

import (
	"context"
	"sync"
	"time"

	"troupe/proto"
	"troupe/raftactor/transport/peerapi"
)

// The leader's answer about its disk is reused for leaderSpaceAge. The question may take leaderSpaceTimeout.
const (
	leaderSpaceAge     = 500 * time.Millisecond
	leaderSpaceTimeout = 2 * time.Second
)

// LeaderSpace finds out whether a write that this member has no space for would succeed on another.
type LeaderSpace struct {
	Client     *peerapi.Client
	Cluster    proto.ClusterID
	Status     func() *proto.RaftStatus
	Membership func() *proto.Membership

	mu       sync.Mutex
	askedAt  time.Time
	responds bool
}

// Available is gateway.Config.LeaderHasSpace. An etcd leader that answers has space: it would have exited otherwise.
func (l *LeaderSpace) Available() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.askedAt) >= leaderSpaceAge {
		l.responds = l.ask()
		l.askedAt = time.Now()
	}
	return l.responds
}

func (l *LeaderSpace) ask() bool {
	raft := l.Status()
	leader := l.Membership().Member(raft.Leader)
	if leader == nil || raft.IsLeader() {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), leaderSpaceTimeout)
	defer cancel()
	for _, url := range leader.PeerURLs {
		if status, err := l.Client.Status(ctx, url, l.Cluster, leader.ID); err == nil {
			return !status.DiskFull
		}
	}
	return false
}
