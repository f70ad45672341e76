//go:build kubernetes

package kubernetes

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"
)

const (
	// releasedChart is the chart of 0.3.0 in the repository's history.
	releasedChart = "21d48df:cmd/packaging/chart/troupe"
	// writeGapMax is far below the time for which a lost quorum would wait for the DNS cache.
	writeGapMax = 3 * time.Second
)

// Three members have no vote to spare, so this test does not share TestChart's five.
func TestChartUpgrade(t *testing.T) {
	s := newSite(t)
	s.provide()
	released := t.TempDir()
	run(t, exec.Command("git", "-C", "../../..", "archive", "-o", released+"/chart.tar", releasedChart))
	s.shell("cd " + released + "; tar -xof chart.tar; rm chart.tar")
	s.follow("Install", "CHART="+released)
	// With this flag Helm does not add the values that the released chart lacks.
	s.shell(`helm upgrade troupe "$CHART" --reuse-values`)
	load := s.startWriter()
	s.upgrade(load, "Upgrade with Argo CD or Flux", "rolled")
	s.upgradeWithAMemberDown()
	s.upgrade(load, "Upgrade", "evicted")
	s.restartWithAMemberDown()
	load.check(t)
}

// upgrade follows a section of the guide, while one client of the Service writes.
func (s *site) upgrade(load *writer, heading, version string) {
	t := s.t
	s.awaitReady(3)
	s.locked(func() { s.readyMin = 3 })
	client, err := s.newClient(t.Context(), load.password)
	must(t, err)
	defer client.Close()
	last, gap, failures := time.Now(), time.Duration(0), 0
	stop := keep(t, func() {
		ctx, cancel := context.WithTimeout(t.Context(), writeGapMax)
		defer cancel()
		_, err := client.Put(ctx, "steady", version)
		gap = max(gap, time.Since(last))
		if err != nil {
			failures++
			return
		}
		last = time.Now()
	})
	s.follow(heading, "VERSION="+version)
	stop()
	t.Logf("the longest gap between writes was %.2f s, and %d failed", gap.Seconds(), failures)
	if gap > writeGapMax {
		t.Fatalf("that is more than %v", writeGapMax)
	}
	s.locked(func() {
		if s.readyMin != 2 || len(s.ready) != 3 || strings.Count(fmt.Sprint(s.images), "troupe:"+version) != 3 {
			t.Fatalf("at one time %d pods were ready, and now %d; they run %v", s.readyMin, len(s.ready), s.images)
		}
	})
	load.check(t)
}

func (s *site) awaitReady(count int) {
	s.shell(fmt.Sprintf(`kubectl wait --timeout 3m --for 'jsonpath={.status.readyReplicas}=%[1]d' statefulset/troupe
kubectl wait --timeout 3m --for 'jsonpath={.status.currentHealthy}=%[1]d' pdb/troupe`, count))
}

// upgradeWithAMemberDown requires that neither kind of upgrade stops a second member.
func (s *site) upgradeWithAMemberDown() {
	s.locked(func() { s.held = 0 })
	s.awaitReady(2)
	const upgrade = `helm upgrade troupe "$CHART" --reuse-values --set image.tag=interim`
	s.refuses(upgrade, "restarting troupe-2 could lose the quorum")
	s.shell(upgrade + " --set updateStrategy=OnDelete")
	s.refuses(`echo '{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "troupe-2"}}' |
kubectl create --raw /api/v1/namespaces/default/pods/troupe-2/eviction -f -`, "disruption budget")
	s.locked(func() { s.held = -1 })
}

// restartWithAMemberDown gives all pods new addresses at once. One stays down, and no other may wait for it.
func (s *site) restartWithAMemberDown() {
	s.locked(func() { s.held = 0 })
	s.shell("kubectl delete pods --all")
	begin, logged := time.Now(), []int{1: len(s.log(1)), 2: len(s.log(2))}
	s.awaitReady(2)
	s.t.Logf("two of three pods were ready %.0f s after all had ended", time.Since(begin).Seconds())
	if strings.Contains(s.log(1)[logged[1]:]+s.log(2)[logged[2]:], "troupe-0 has not connected") {
		s.t.Error("a pod has waited for the one that is down")
	}
}
