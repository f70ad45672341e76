package node

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"troupe/proto"
)

const (
	// versionPollInterval separates two polls while the term and the membership stay the same.
	versionPollInterval = time.Second
	// versionCheckInterval is how often the poller looks for a new term or membership while the cluster version can
	// change, and versionIdleInterval how often while it cannot.
	versionCheckInterval = 50 * time.Millisecond
	versionIdleInterval  = 500 * time.Millisecond
)

// peerVersions knows which etcd version each peer implements, so that the leader can decide the cluster version.
//
// Raising the cluster version locks older programs out, so old answers must not count. Each poll asks all peers and
// replaces all answers, and the answers expire after a short time or when the term or the membership changes.
type peerVersions struct{ last atomic.Pointer[versionPoll] }

// versionSource is what the poller needs of the member.
type versionSource struct {
	status     func() *proto.RaftStatus
	membership func() *proto.Membership
	ask        func(ctx context.Context, peerURL string) (string, error)
	// decide makes the leader act on the answers now.
	decide func(ctx context.Context) error
	// lifetime limits a poll and the use of its answers together.
	lifetime time.Duration
}

// versionPoll is the result of one poll and the state in which it began. It is immutable once published.
type versionPoll struct {
	source     *versionSource
	began      time.Time
	term       proto.Term
	membership *proto.Membership
	versions   map[proto.MemberID]string
}

func (p *versionPoll) outdated() bool {
	return p.source.status().LeaderTerm != p.term || p.source.membership() != p.membership
}

// of returns a peer's version, or "" if it is not known. It never waits.
func (v *peerVersions) of(m *proto.Member) string {
	p := v.last.Load()
	if p == nil || time.Since(p.began) >= p.source.lifetime {
		return ""
	}
	// The first leader of a new cluster uses what it learned just before its election.
	if p.outdated() && p.source.membership().ClusterVersion != "" {
		return ""
	}
	return p.versions[m.ID]
}

// run polls the peers until ctx ends.
func (v *peerVersions) run(ctx context.Context, t *Troupe) {
	v.watch(ctx, &versionSource{
		status: t.Raft.Status, membership: t.Membership, decide: t.Versions.Settle,
		lifetime: max(time.Second, t.cfg.Election),
		ask: func(ctx context.Context, peerURL string) (string, error) {
			versions, err := t.peers.Version(ctx, peerURL)
			if err != nil {
				t.log.Debug().Err(err).Msg("failed to get the version of a peer")
			}
			return versions.Server, err
		},
	})
}

func (v *peerVersions) watch(ctx context.Context, s *versionSource) {
	for {
		pause := versionCheckInterval
		switch m, last := s.membership(), v.last.Load(); {
		case m == nil:
		case versionIsFinal(m):
			pause = versionIdleInterval
		case m.ClusterVersion == "",
			s.status().LeaderTerm != 0 && (last == nil || last.outdated() || time.Since(last.began) >= versionPollInterval):
			v.last.Store(s.poll(ctx, m))
			if s.status().LeaderTerm != 0 {
				_ = s.decide(ctx) // only saves time: the versions actor also decides on a timer
			}
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
	}
}

// versionIsFinal reports whether no answer could change the cluster version: it never exceeds this member's own, and
// only a downgrade lowers it.
func versionIsFinal(m *proto.Membership) bool {
	minor, decided := strings.CutSuffix(m.ClusterVersion, ".0")
	return decided && m.DowngradeTarget == "" && strings.HasPrefix(CompatibleVersion, minor+".")
}

// poll asks all peers at once. Each URL of a peer gets an equal share of the time.
func (s *versionSource) poll(ctx context.Context, m *proto.Membership) *versionPoll {
	status := s.status()
	p := &versionPoll{source: s, began: time.Now(), term: status.LeaderTerm, membership: m,
		versions: make(map[proto.MemberID]string)}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, member := range m.Members {
		if member.ID == status.Member {
			continue
		}
		asking.Go(func() {
			for _, url := range member.PeerURLs {
				ctx, cancel := context.WithTimeout(ctx, s.lifetime/time.Duration(len(member.PeerURLs)))
				version, err := s.ask(ctx, url)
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
	return p
}
