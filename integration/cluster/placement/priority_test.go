//go:build slow

package placement

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// page is a part of /debug/cluster.
type page struct {
	Members []struct {
		Name     string
		Priority *int `json:"leader_priority"`
	}
	Placement struct{ Preferred, Reason, Obstacle string } `json:"leader_placement"`
}

// awaitBlocker waits until the cluster page of a member names the reason why the preferred one does not lead.
func awaitBlocker(t *testing.T, at, preferred *clustertest.Member, blocker string) (p page) {
	t.Helper()
	clustertest.Retry(t, "the cluster page shows "+blocker, func(ctx context.Context) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, at.URL+"/debug/cluster?format=json", nil)
		must(t, err)
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		p = page{}
		must(t, json.NewDecoder(response.Body).Decode(&p))
		if p.Placement.Preferred != preferred.Name || p.Placement.Obstacle != blocker {
			return fmt.Errorf("it shows %+v", p.Placement)
		}
		return nil
	})
	return p
}

// startLate starts a cluster whose last member has the highest priority, and joins only after an election.
func startLate(t *testing.T, partitions bool) (c *clustertest.Cluster, middle, preferred *clustertest.Member) {
	c = clustertest.New(t, clustertest.Options{Args: quick, Partitions: partitions})
	middle, preferred = c.Members[1], c.Members[2]
	preferred.SetArgs("--leader-priority=10")
	for _, m := range c.Members[:2] {
		m.Launch(t)
	}
	_, err := connect(t, middle).Get(harness.Context(t, clustertest.Timeout), "key")
	must(t, err)
	preferred.Launch(t)
	for _, m := range c.Members {
		m.WaitReady(t)
	}
	return c, middle, preferred
}

func TestPriority_LeaderMovesAndAnOperatorIsNotOverruled(t *testing.T) {
	harness.TroupeOnly(t, "etcd has no priorities")
	t.Parallel()
	c, other, preferred := startLate(t, false)
	load := c.StartWorkload(t, 1)
	awaitLeader(t, preferred, c.Members...)
	load.Check(t)
	before := transfers(t, "priority", c.Members...)

	c.MoveLeader(t, other)
	for _, m := range awaitBlocker(t, c.Members[0], preferred, "pause").Members {
		if want := map[string]int{preferred.Name: 10}[m.Name]; m.Priority == nil || *m.Priority != want {
			t.Errorf("the priority of %s is shown as %v", m.Name, m.Priority)
		}
	}
	if after := transfers(t, "priority", c.Members...); before > 1 || after != before {
		t.Errorf("%v transfers, and then %v", before, after)
	}
}

func TestPriority_AMemberThatIsCutFromAnotherDoesNotLead(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd has no priorities")
	t.Parallel()
	c, leader, preferred := startLate(t, true)
	c.Cut(c.Members[0], preferred)
	c.MoveLeader(t, leader)
	awaitBlocker(t, leader, preferred, "links")
}

func TestPriority_AStoppingLeaderChoosesTheNextHighest(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd has no priorities")
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{})
	for i, m := range c.Members {
		m.SetArgs(fmt.Sprint("--leader-priority=", i))
	}
	c.Start(t)
	leader, next := c.Members[0], c.Members[2]
	c.MoveLeader(t, c.Members[1])
	c.MoveLeader(t, leader)
	awaitBlocker(t, leader, next, "pause")
	leader.Terminate(t)
	if got := c.Leader(t); got != next {
		t.Errorf("%v leads", got)
	}
}
