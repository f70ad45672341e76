//go:build slow

package failover

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/testpki"
)

// beforeTimer is a deadline that passes before the election timeout of startUntimed.
const beforeTimer = 40 * time.Second

func TestKilledLeader_IsReplacedWithoutTheTimer(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		size int
		ca   *testpki.CA
	}{"3 members": {3, nil}, "5 members": {5, nil}, "peer TLS": {3, testpki.NewCA("failover")}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startUntimed(t, tc.size, clustertest.Options{CA: tc.ca})
			old := c.Leader(t)
			survivors := c.Others(old)
			old.Kill(t)
			harness.Eventually(t, beforeTimer, "a new leader", func() error {
				if leader := survivors[0].Status(t).Leader; leader == 0 || leader == old.ID {
					return errors.New("none yet")
				}
				return nil
			})
			if got, quorum := fastFailovers(t, survivors), tc.size/2+1; got < quorum {
				t.Errorf("%d members counted a fast failover, want at least %d", got, quorum)
			}
			writeThrough(t, survivors...)
			old.Start(t)
			c.Converge(t)
		})
	}
}

func shortTimeout(more ...string) []string {
	return append(more, "--heartbeat-interval=50", "--election-timeout=500")
}

// requireTimedElection requires that the live members elect a leader and have never taken the fast path.
func requireTimedElection(t *testing.T, c *clustertest.Cluster, fault string) {
	t.Helper()
	writeThrough(t, c.Leader(t))
	if got := fastFailovers(t, c.Live(t)); got != 0 {
		t.Fatalf("%s: %d fast failovers, want none", fault, got)
	}
}

func TestKilledLeader_IsLeftToTheTimer(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	for name, o := range map[string]clustertest.Options{
		"fast failover off": {Args: shortTimeout("--fast-failover=false")},
		"pre-vote off":      {Args: shortTimeout("--pre-vote=false")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			killFirstAsLeader(t, o)
		})
	}
}

// killFirstAsLeader lets the first member lead, kills it, and requires that only the timer replaces it.
func killFirstAsLeader(t *testing.T, o clustertest.Options) {
	c := clustertest.Start(t, o)
	waitConnected(t, c)
	c.MoveLeader(t, c.Members[0])
	c.Members[0].Kill(t)
	requireTimedElection(t, c, "SIGKILL")
}

func TestLeaderThatRefusesNoConnection_IsLeftToTheTimer(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Args: shortTimeout(), Partitions: true})
	waitConnected(t, c)
	paused := c.Leader(t)
	paused.Freeze(t)
	requireTimedElection(t, c, "SIGSTOP")
	paused.Thaw()

	c.Leader(t)
	waitConnected(t, c)
	c.AcceptAndClose(c.Leader(t))
	requireTimedElection(t, c, "accept and close")
	c.Heal()

	c.Leader(t)
	waitConnected(t, c)
	c.Isolate(c.Leader(t))
	requireTimedElection(t, c, "dropped messages")
}

func TestMistakenFollower_DeposesNobody(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := startUntimed(t, 3, clustertest.Options{Partitions: true})
	leader := c.Leader(t)
	mistaken, other, term := c.Others(leader)[0], c.Others(leader)[1], leader.Status(t).RaftTerm
	c.Refuse(leader, mistaken)
	waitMetric(t, mistaken, 1, fastFailoversMetric)

	// Wait for several pre-votes. Nothing is written meanwhile, so the follower's log is long enough to win.
	const received, severalMessages = "etcd_network_peer_received_bytes_total", 150
	from := fmt.Sprintf(`From="%x"`, mistaken.ID)
	waitMetric(t, other, other.Metric(t, received, from)+severalMessages, received, from)
	writeThrough(t, leader, other)

	c.Heal()
	c.Leader(t)
	writeThrough(t, mistaken)
	requireTerm(t, c, term)
}
