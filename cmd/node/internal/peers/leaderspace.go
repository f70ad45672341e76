package peers

import (
	"context"
	"sync"
	"time"

	"troupe/proto"
	"troupe/raftactor/transport/peerapi"
)

// leaderSpaceAge is how long the leader's response about its disk space is cached. leaderSpaceTimeout is the timeout of
// the request.
const (
	leaderSpaceAge     = 500 * time.Millisecond
	leaderSpaceTimeout = 2 * time.Second
)

// LeaderSpace checks whether the leader has free disk space. If so, a write that this member rejects for lack of space
// could succeed on another member.
type LeaderSpace struct {
	Client     *peerapi.Client
	Cluster    proto.ClusterID
	Status     func() *proto.RaftStatus
	Membership func() *proto.Membership

	mu       sync.Mutex
	askedAt  time.Time
	responds bool
}

// Available reports whether another member is the leader and its disk is not full. It is false if the leader does not
// respond, and the result is cached for leaderSpaceAge. It is used as gateway.Config.LeaderHasSpace. A leader that runs
// etcd counts as having space if it responds, because etcd exits when its disk is full.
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
