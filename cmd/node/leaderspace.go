package node

import (
	"context"
	"sync"
	"time"
)

// The leader's answer about its disk is reused for leaderSpaceAge. The question may take leaderSpaceTimeout.
const (
	leaderSpaceAge     = 500 * time.Millisecond
	leaderSpaceTimeout = 2 * time.Second
)

// diskFull reports whether this member refuses writes for lack of space on the disk of its WAL or database.
func (t *Troupe) diskFull() bool { return t.Raft.Status().LogFull || t.Store.FileStatus().Full() }

// leaderSpace finds out whether a write that this member has no space for would succeed on another.
type leaderSpace struct {
	t *Troupe

	mu      sync.Mutex
	askedAt time.Time
	answer  bool
}

// available is gateway.Config.LeaderHasSpace. An etcd leader that answers has space: it would have exited otherwise.
func (l *leaderSpace) available() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.askedAt) >= leaderSpaceAge {
		l.answer = l.ask()
		l.askedAt = time.Now()
	}
	return l.answer
}

func (l *leaderSpace) ask() bool {
	raft := l.t.Raft.Status()
	leader := l.t.Membership().Member(raft.Leader)
	if leader == nil || raft.IsLeader() {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), leaderSpaceTimeout)
	defer cancel()
	for _, url := range leader.PeerURLs {
		if status, err := l.t.peers.Status(ctx, url, l.t.Meta.Cluster, leader.ID); err == nil {
			return !status.DiskFull
		}
	}
	return false
}
