package bootstrap

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"troupe/cmd/node/internal/peers"
	"troupe/proto"
	"troupe/raftactor/transport/peerapi"
)

// peerURLs returns the URLs of all other members.
func (c *Config) peerURLs() []string {
	var urls []string
	for _, name := range c.names() {
		if name != c.Name {
			urls = append(urls, c.Cluster[name]...)
		}
	}
	return urls
}

// fetchViews asks all other members for their membership.
func (c *Config) fetchViews(ctx context.Context, timeout time.Duration) (views []peers.Response, failures []string) {
	views, failures = peers.Surveyor{Client: c.Peers}.Ask(ctx, peers.Question{URLs: c.peerURLs(), Timeout: timeout})
	for i := range views {
		views[i].Members = sortedByID(views[i].Members)
	}
	return views, failures
}

// askAll makes one request to each URL concurrently. The replies are in the order of the URLs.
func askAll[T peerapi.Versions | bool](ctx context.Context, urls []string, timeout time.Duration,
	ask func(context.Context, string) (T, error),
) (replies []T) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	values, errs := make([]T, len(urls)), make([]error, len(urls))
	var wg sync.WaitGroup
	for i, url := range urls {
		wg.Go(func() { values[i], errs[i] = ask(ctx, url) })
	}
	wg.Wait()
	for i, err := range errs {
		if err == nil {
			replies = append(replies, values[i])
		}
	}
	return replies
}

// hasStarted reports whether the member has ever run: members publish their client URLs at every start.
func hasStarted(m proto.Member) bool { return len(m.ClientURLs) > 0 }

func sortedByID(members []proto.Member) []proto.Member {
	return slices.SortedFunc(slices.Values(members), func(a, b proto.Member) int { return cmp.Compare(a.ID, b.ID) })
}

func sorted(urls []string) []string { return slices.Sorted(slices.Values(urls)) }
