package peers

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"troupe/proto"
)

// Versions tracks which etcd version each peer implements, so that the leader can decide the cluster version.
//
// Raising the cluster version locks out programs of older versions, so the decision must not rest on outdated
// responses. Each poll therefore queries all peers and replaces all earlier responses. The responses also expire after
// Lifetime. Once the cluster has a version, they expire too when the term or the membership changes.
type Versions struct {
	Status     func() *proto.RaftStatus
	Membership func() *proto.Membership
	Ask        func(ctx context.Context, peerURL string) (string, error)
	// Lifetime is the time, counted from the start of a poll, within which the poll must end and its responses may be
	// used.
	Lifetime time.Duration

	last atomic.Pointer[versionPoll]
}

// versionPoll holds the versions that one poll has collected, and the time, term and membership at its start. It is
// immutable once it is stored in Versions.last.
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
	// A change of term or membership invalidates the poll, unless the cluster has no version yet. This exception lets the
	// first leader of a new cluster use a poll from just before its election.
	if (v.Status().LeaderTerm != p.term || now != p.membership) && now.ClusterVersion != "" {
		return ""
	}
	return p.versions[m.ID]
}

// Poll queries all peers concurrently, and returns their versions. It tries a peer's URLs in turn, and gives each an
// equal share of Lifetime.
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
