//go:build slow

package troupectl

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// timedChange is a line of history --times, or the period of the call that made the change.
type timedChange struct {
	Revision  int64     `json:"revision"`
	NotBefore time.Time `json:"not_before"`
	NotAfter  time.Time `json:"not_after"`
}

func timedPut(t *testing.T, m *clustertest.Member) (call timedChange) {
	clustertest.Retry(t, "a put", func(ctx context.Context) error {
		began := time.Now()
		r, err := m.API.Put(ctx, &pb.PutRequest{Key: []byte("k")})
		call = timedChange{r.GetHeader().GetRevision(), began, time.Now()}
		return err
	})
	return call
}

func (c tool) timedHistory(t *testing.T, flag string) map[int64]timedChange {
	changes := map[int64]timedChange{}
	for line := range strings.Lines(c.ok(t, "history", "k", "-w=json", flag)) {
		var change timedChange
		must(t, json.Unmarshal([]byte(line), &change))
		changes[change.Revision] = change
	}
	return changes
}

// putUntilTimed writes until a change has a lower bound after the given time, which shows that a member takes notes.
func (c tool) putUntilTimed(t *testing.T, m *clustertest.Member, after time.Time) (calls []timedChange) {
	harness.Eventually(t, waitTimeout, "a change with a time", func() error {
		call := timedPut(t, m)
		calls = append(calls, call)
		if !c.timedHistory(t, "--times")[call.Revision].NotBefore.After(after) {
			return errors.New("none yet")
		}
		return nil
	})
	return calls
}

// putUntilExact writes until the tool's members have placed a change within 3 s, and returns the call of that change.
func (c tool) putUntilExact(t *testing.T, m *clustertest.Member) (exact timedChange) {
	var calls []timedChange
	harness.Eventually(t, waitTimeout, "a change with an exact time", func() error {
		calls = append(calls, timedPut(t, m))
		shown := c.timedHistory(t, "--times")
		for _, exact = range calls {
			if shown[exact.Revision].placesExactly(exact) {
				return nil
			}
		}
		return errors.New("none yet")
	})
	return exact
}

func (shown timedChange) placesExactly(call timedChange) bool {
	return !shown.NotBefore.IsZero() && !shown.NotBefore.After(call.NotAfter) && !shown.NotAfter.Before(call.NotBefore) &&
		shown.NotAfter.Sub(shown.NotBefore) <= 3*time.Second
}

func TestHistory_AFollowerKeepsTheTimesFromBeforeTheLeaderDied(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd notes no times")
	t.Parallel()
	cluster := clustertest.Start(t, clustertest.Options{})
	leader := cluster.Leader(t)
	others := cluster.Others(leader)
	follower := troupectl(t, others[0].URL)
	call := follower.putUntilExact(t, leader)
	leader.Kill(t)
	clustertest.LeaderAmong(t, others...)
	// A slow answer widens the bounds that troupectl computes.
	harness.Eventually(t, waitTimeout, "the time is still known", func() error {
		if shown := follower.timedHistory(t, "--since=10m")[call.Revision]; !shown.placesExactly(call) {
			return fmt.Errorf("shown as %+v, but the call was %+v", shown, call)
		}
		return nil
	})
}

// The first leader is frozen while the others go on. It wakes as a leader with old data, catches up, and leads again.
func TestHistory_AMemberThatHasCaughtUpGivesNoWrongTime(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd notes no times")
	t.Parallel()
	cluster := clustertest.Start(t, clustertest.Options{})
	late := cluster.Leader(t)
	others := cluster.Others(late)
	all := troupectl(t, late.URL, others[0].URL, others[1].URL)
	rest := troupectl(t, others[0].URL, others[1].URL)
	calls := all.putUntilTimed(t, late, time.Now())

	late.Freeze(t)
	frozen := time.Now()
	clustertest.LeaderAmong(t, others...)
	calls = append(calls, rest.putUntilTimed(t, others[0], time.Now().Add(2*time.Second))...)
	late.Thaw()
	cluster.MoveLeader(t, late)
	calls = append(calls, all.putUntilTimed(t, late, time.Now())...)

	since := fmt.Sprint("--since=", frozen.Format(time.RFC3339Nano))
	for name, c := range map[string]tool{"the late member": troupectl(t, late.URL), "the others": rest, "all": all} {
		shown := c.timedHistory(t, "--times")
		recent := c.timedHistory(t, since)
		for _, call := range calls {
			got := shown[call.Revision]
			if got.NotBefore.After(call.NotAfter) || !got.NotAfter.IsZero() && got.NotAfter.Before(call.NotBefore) {
				t.Errorf("%s: shown as %+v, but the call was %+v", name, got, call)
			}
			if _, listed := recent[call.Revision]; !listed && call.NotBefore.After(frozen) {
				t.Errorf("%s: %s omits %+v", name, since, call)
			}
		}
	}
	if _, listed := all.timedHistory(t, "--since=1ms")[calls[0].Revision]; listed {
		t.Error("--since=1ms lists the first change")
	}
}

func TestTimes_SurviveARollingRestart(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd notes no times")
	t.Parallel()
	cluster := clustertest.Start(t, clustertest.Options{})
	first := cluster.Members[0]
	c := troupectl(t, first.URL)
	c.putUntilExact(t, first)

	// The moment has 3 s without a change on each side, so that no bound is near it.
	const margin = 3 * time.Second
	time.Sleep(margin)
	moment := time.Now().Format(time.RFC3339Nano)
	time.Sleep(margin)
	later := c.putUntilExact(t, first)
	answers := func(c tool) string {
		revisions := slices.Sorted(maps.Keys(c.timedHistory(t, "--since="+moment)))
		plan := c.run(t, "revert", "k", "--to-time", moment, "--dry-run", "-w=json")
		return fmt.Sprint(revisions, plan.Code, plan.Stdout)
	}
	before := answers(c)
	matches(t, before, fmt.Sprint(later.Revision, `.*\] 0.*"to_revision":`))

	for range 2 {
		for _, m := range cluster.Members {
			m.Terminate(t)
			m.Start(t)
		}
	}
	for _, m := range cluster.Members {
		harness.Eventually(t, waitTimeout, "the same answers from "+m.Name, func() error {
			if after := answers(troupectl(t, m.URL)); after != before {
				return fmt.Errorf("got %s, want %s", after, before)
			}
			return nil
		})
	}
}
