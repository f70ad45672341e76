package peers

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"troupe/proto"
)

// Versions knows which etcd version each peer implements, so that the leader can decide the cluster version.
//
// Raising the cluster version locks older programs out, so old answers must not count. Each poll asks all peers and
// replaces all answers, and the answers expire after a short time or when the term or the membership changes.
type Versions struct {
	Status     func() *proto.RaftStatus
	Membership func() *proto.Membership
	Ask        func(ctx context.Context, peerURL string) (string, error)
	// Lifetime limits a poll and the use of its answers together.
	Lifetime time.Duration

	last atomic.Pointer[versionPoll]
}

// versionPoll is the result of one poll and the state in which it began. It is immutable once published.
type versionPoll struct {
	began      time.Time
	term       proto.Term
	membership *proto.Membership
	versions   map[proto.MemberID]string
}

// Of returns a peer's version, or "" if it is not known. It never waits.
func (v *Versions) Of(m *proto.Member) string {
	p, now := v.last.Load(), v.Membership()
	if p == nil || time.Since(p.began) >= v.Lifetime {
		return ""
	}
	// The first leader of a new cluster uses what it learned just before its election.
	if (v.Status().LeaderTerm != p.term || now != p.membership) && now.ClusterVersion != "" {
		return ""
	}
	return p.versions[m.ID]
}

// Poll asks all peers at once, and returns the answers. Each URL of a peer gets an equal share of the time.
func (v *Versions) Poll(ctx context.Context) map[proto.MemberID]string {
	status := v.Status()
	p := &versionPoll{began: time.Now(), term: status.LeaderTerm, membership: v.Membership(),
		versions: make(map[proto.MemberID]string)}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, member := range p.membership.Members {
		if member.ID == status.Member {
			continue
		}
		asking.Go(func() {
			for _, url := range member.PeerURLs {
				ctx, cancel := context.WithTimeout(ctx, v.Lifetime/time.Duration(len(member.PeerURLs)))
				version, err := v.Ask(ctx, url)
				cancel()
				if err == nil {
					mu.Lock()
					p.versions[member.ID] = version
					mu.Unlock()
					return
				}
			}
		})
	}
	asking.Wait()
	v.last.Store(p)
	return p.versions
}
