package peers

import (
	"context"
	"slices"
	"sync"
	"time"

	"troupe/proto"
)

// AnyOtherVoter asks all other voters at all their peer URLs at once, and reports whether one says yes within the
// timeout.
func AnyOtherVoter(ctx context.Context, members *proto.Membership, self proto.MemberID, timeout time.Duration,
	ask func(ctx context.Context, id proto.MemberID, peerURL string) bool) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	notAsked := func(m proto.Member) bool { return m.ID == self || m.IsLearner }
	return AnyURL(ctx, slices.DeleteFunc(slices.Clone(members.Members), notAsked), ask)
}

// AnyURL asks members at all their peer URLs at once, and reports whether one says yes.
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

// majorityProbeTimeout is how long a start waits for the other voters.
const majorityProbeTimeout = 3 * time.Second

// MajorityRuns reports whether the other voters that answer are a majority, together with self unless that is 0.
func MajorityRuns(ctx context.Context, client Client, known *proto.Membership, self proto.MemberID) bool {
	var mu sync.Mutex
	running := map[proto.MemberID]bool{}
	voters := 0
	for _, m := range known.Members {
		if m.IsLearner {
			continue
		}
		voters++
		if m.ID == self {
			running[self] = true
		}
	}
	completes := func(ctx context.Context, id proto.MemberID, url string) bool {
		members, _, err := client.Members(ctx, url)
		mu.Lock()
		defer mu.Unlock()
		if err != nil || !slices.ContainsFunc(members, func(m proto.Member) bool { return m.ID == id }) {
			return false
		}
		running[id] = true
		return len(running) > voters/2
	}
	return AnyOtherVoter(ctx, known, self, majorityProbeTimeout, completes)
}

// QuorumLists reports whether another voter completes a linearizable read, and lists self at one of its peer URLs.
func QuorumLists(ctx context.Context, client Client, known *proto.Membership, self proto.Member) bool {
	isSelf := func(m proto.Member) bool {
		return m.ID == self.ID && slices.ContainsFunc(m.PeerURLs, func(url string) bool {
			return slices.Contains(self.PeerURLs, url)
		})
	}
	serves := func(ctx context.Context, _ proto.MemberID, url string) bool {
		members, _, err := client.Members(ctx, url)
		if err != nil || !slices.ContainsFunc(members, isSelf) {
			return false
		}
		_, err = client.DowngradeEnabled(ctx, url)
		return err == nil
	}
	return AnyOtherVoter(ctx, known, self.ID, majorityProbeTimeout, serves)
}
