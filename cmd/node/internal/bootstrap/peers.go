package bootstrap

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"troupe/proto"
	"troupe/raftactor/transport/peerapi"
)

// Peers makes requests to the peer port of other members.
type Peers interface {
	Members(ctx context.Context, peerURL string) ([]proto.Member, proto.ClusterID, error)
	Version(ctx context.Context, peerURL string) (peerapi.Versions, error)
	DowngradeEnabled(ctx context.Context, peerURL string) (bool, error)
}

// view is the membership that one peer has applied. It may lag behind the cluster.
type view struct {
	url     string
	cluster proto.ClusterID
	members []proto.Member
}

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
func (c *Config) fetchViews(ctx context.Context, timeout time.Duration) (views []view, failures []string) {
	return askAll(ctx, c.peerURLs(), timeout, func(ctx context.Context, url string) (view, error) {
		members, cluster, err := c.Peers.Members(ctx, url)
		return view{url, cluster, sortedByID(members)}, err
	})
}

// askAll makes one request to each URL concurrently. Replies and failures are in the order of the URLs.
func askAll[T view | peerapi.Versions | bool](ctx context.Context, urls []string, timeout time.Duration,
	ask func(context.Context, string) (T, error),
) (replies []T, failures []string) {
	if len(urls) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	values, errs := make([]T, len(urls)), make([]error, len(urls))
	var wg sync.WaitGroup
	for i, url := range urls {
		wg.Go(func() { values[i], errs[i] = ask(ctx, url) })
	}
	wg.Wait()
	for i, err := range errs {
		if err != nil {
			failures = append(failures, urls[i]+": "+err.Error())
		} else {
			replies = append(replies, values[i])
		}
	}
	return replies, failures
}

// hasStarted reports whether the member has ever run: members publish their client URLs at every start.
func hasStarted(m proto.Member) bool { return len(m.ClientURLs) > 0 }

func sortedByID(members []proto.Member) []proto.Member {
	return slices.SortedFunc(slices.Values(members), func(a, b proto.Member) int { return cmp.Compare(a.ID, b.ID) })
}

func sorted(urls []string) []string { return slices.Sorted(slices.Values(urls)) }
