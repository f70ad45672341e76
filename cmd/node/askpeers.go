package node

import (
	"context"
	"sync"
	"time"

	"troupe/proto"
)

// anyOtherVoter asks all other voters at all their peer URLs at once, and reports whether one says yes within the
// timeout.
func anyOtherVoter(ctx context.Context, members *proto.Membership, self proto.MemberID, timeout time.Duration,
	ask func(ctx context.Context, id proto.MemberID, peerURL string) bool) (yes bool) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	found := sync.OnceFunc(func() {
		yes = true
		cancel()
	})
	var asking sync.WaitGroup
	for _, m := range members.Members {
		if m.ID == self || m.IsLearner {
			continue
		}
		for _, url := range m.PeerURLs {
			asking.Go(func() {
				if ask(ctx, m.ID, url) {
					found()
				}
			})
		}
	}
	asking.Wait()
	return yes
}

// peerApplied is gateway.Config.PeerApplied. An etcd member does not say how far it is, and counts if it answers.
func (t *Troupe) peerApplied(ctx context.Context, index proto.Index) bool {
	return anyOtherVoter(ctx, t.Membership(), t.Meta.Member, t.cfg.Election,
		func(ctx context.Context, id proto.MemberID, url string) bool {
			s, err := t.peers.Status(ctx, url, t.Meta.Cluster, id)
			return err == nil && (s.ID == 0 || s.Applied >= index && !s.Behind)
		})
}
