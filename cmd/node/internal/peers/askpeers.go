package peers

import (
	"context"
	"slices"
	"sync"
	"time"

	"troupe/proto"
)

// AnyOtherVoter calls ask concurrently for every peer URL of every voter except self. It reports whether any call
// returns true within the timeout.
func AnyOtherVoter(ctx context.Context, members *proto.Membership, self proto.MemberID, timeout time.Duration,
	ask func(ctx context.Context, id proto.MemberID, peerURL string) bool) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	notAsked := func(m proto.Member) bool { return m.ID == self || m.IsLearner }
	return AnyURL(ctx, slices.DeleteFunc(slices.Clone(members.Members), notAsked), ask)
}

// AnyURL calls ask concurrently for every peer URL of the members, and reports whether any call returns true. The first
// such call cancels the others.
func AnyURL(ctx context.Context, members []proto.Member,
	ask func(ctx context.Context, id proto.MemberID, peerURL string) bool) (yes bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	found := sync.OnceFunc(func() {
		yes = true
		cancel()
	})
	var asking sync.WaitGroup
	for _, m := range members {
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
