package node

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"troupe/proto"
)

// polledCluster is member 1 polling member 2.
type polledCluster struct {
	versions        peerVersions
	membership      atomic.Pointer[proto.Membership]
	peer            atomic.Pointer[string] // its version; nil while it is frozen
	term, decisions atomic.Uint64
}

func startPolling(t *testing.T, clusterVersion string, term uint64) *polledCluster {
	c := &polledCluster{}
	c.publish(clusterVersion, "")
	c.term.Store(term)
	c.peer.Store(new("3.7.3"))
	go c.versions.watch(t.Context(), &versionSource{
		status: func() *proto.RaftStatus {
			return &proto.RaftStatus{Member: 1, LeaderTerm: proto.Term(c.term.Load())}
		},
		membership: c.membership.Load, lifetime: time.Second,
		decide: func(context.Context) error { c.decisions.Add(1); return nil },
		ask: func(ctx context.Context, _ string) (string, error) {
			if version := c.peer.Load(); version != nil {
				return *version, nil
			}
			<-ctx.Done()
			return "", ctx.Err()
		},
	})
	synctest.Wait()
	return c
}

func (c *polledCluster) publish(version, target string) {
	c.membership.Store(&proto.Membership{ClusterVersion: version, DowngradeTarget: target,
		Members: []proto.Member{{ID: 1}, {ID: 2, PeerURLs: []string{"peer"}}}})
}

func (c *polledCluster) wantAfter(t *testing.T, d time.Duration, want string) {
	t.Helper()
	time.Sleep(d)
	synctest.Wait()
	if got := c.versions.of(&proto.Member{ID: 2}); got != want {
		t.Fatalf("the peer's version is %q, want %q", got, want)
	}
}

func TestPeerVersions_StaleAnswersDoNotCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startPolling(t, "3.6.0", 2)
		c.wantAfter(t, 0, "3.7.3")
		c.peer.Store(new("3.6.12"))
		c.publish("3.6.0", "")
		c.wantAfter(t, 0, "")
		c.wantAfter(t, versionCheckInterval, "3.6.12")
		c.term.Add(1)
		c.wantAfter(t, 0, "")
		c.wantAfter(t, versionCheckInterval, "3.6.12")
		if n := c.decisions.Load(); n != 3 {
			t.Errorf("%d decisions after 3 polls", n)
		}
		c.peer.Store(nil)
		c.wantAfter(t, time.Second, "")
		c.wantAfter(t, time.Minute, "")
	})
}

func TestPeerVersions_PollsOnlyWhenNeeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		startPolling(t, "3.6.0", 0).wantAfter(t, 0, "")

		bootstrapping := startPolling(t, "", 0)
		bootstrapping.term.Store(2)
		bootstrapping.wantAfter(t, 0, "3.7.3")

		settled := startPolling(t, "3.7.0", 2)
		settled.wantAfter(t, 0, "")
		settled.publish("3.7.0", "3.6.0")
		settled.wantAfter(t, versionIdleInterval, "3.7.3")
	})
}
