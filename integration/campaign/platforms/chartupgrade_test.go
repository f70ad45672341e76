//go:build kubernetes

package platforms

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"slices"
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

// addPreStop gives the released chart's pods the hook of later charts. Without it a member exits before kube-proxy has
// heard of the pod's deletion, and the gap is then kube-proxy's delay and the client's backoff.
const addPreStop = `hook='lifecycle: {preStop: {exec: {command: [troupectl, sleep, 5s]}}}'
sed -i "s/^\( *\)volumeMounts:$/\1$hook\n&/" templates/statefulset.yaml`

// A finalizer keeps a deleted pod from being replaced, so its member stays down.
const (
	holdFirstPod    = `kubectl patch pod troupe-0 -p '{"metadata":{"finalizers":["troupe.test/hold"]}}'`
	releaseFirstPod = `kubectl patch pod troupe-0 -p '{"metadata":{"finalizers":null}}'`
)

// testRolling opens a new connection for each write during five rolling updates. None is repeated, and none may fail.
func (c *cluster) testRolling(t *testing.T) {
	s := c.newSite(t, "rolling")
	s.follow("Install", "")
	client := &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	put := func() error {
		response, err := client.Post("http://"+s.service+"/v3/kv/put", "", strings.NewReader(`{"key":"YQ=="}`))
		if err != nil {
			return err
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if response.StatusCode != http.StatusOK {
			return fmt.Errorf("%s: %s", response.Status, body)
		}
		return err
	}
	eventually(t, "the Service has endpoints", put)
	var connections, failures int
	stop := keep(t, 80*time.Millisecond, func() {
		connections++
		if err := put(); err != nil {
			failures++
			t.Error(time.Now().Format(time.StampMilli), err)
		}
	})
	for _, tag := range []string{"next", version, "next", version, "next"} {
		s.follow("Upgrade with Argo CD or Flux", "VERSION="+tag)
		s.wantImage(tag)
	}
	stop()
	t.Logf("%d of %d new connections failed", failures, connections)
}

func (s *site) wantImage(tag string) {
	s.t.Helper()
	equal(s.t, s.shell("kubectl get pods troupe-{0,1,2} "+
		"-o 'jsonpath={range .items[*]}{.spec.containers[0].image} {.status.containerStatuses[0].ready},{end}'"),
		strings.Repeat("troupe:"+tag+" true,", 3))
}

// keepNamesCached looks the members up all the time, so that the DNS cache has the old address of each new pod.
func (s *site) keepNamesCached() {
	resolver := &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, s.main.ip+":53")
	}}
	keep(s.t, time.Second, func() {
		for i := range 3 {
			_, _ = resolver.LookupHost(s.t.Context(), fmt.Sprintf("troupe-%d.troupe.%s.svc.cluster.local.", i, s.namespace))
		}
	})
}

// watchReady returns a function that ends the watch, and tells the lowest number of ready pods.
func (s *site) watchReady() (lowest func() string) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var counts strings.Builder
	watch := s.command(ctx, "kubectl get statefulset troupe --watch -o 'jsonpath={.status.availableReplicas} '")
	watch.Stdout = &counts
	must(s.t, watch.Start())
	return func() string {
		cancel()
		_ = watch.Wait() // it reports the signal
		return slices.Min(append(strings.Fields(counts.String()), "unknown"))
	}
}

// Three members have no vote to spare, so this test does not share the guide's five.
func (c *cluster) testUpgrade(t *testing.T) {
	s := c.newSite(t, "upgrade")
	s.secure(s.encryptedBackup())
	s.shell("echo 'image: {tag: next}' >>values.yaml")
	released := t.TempDir()
	run(t, exec.Command("git", "-C", "../../..", "archive", "-o", released+"/chart.tar", releasedChart))
	s.shell("cd " + released + "; tar -xof chart.tar; rm chart.tar; " + addPreStop)
	s.follow("Install", "CHART="+released)
	// With this flag Helm does not add the values that the released chart lacks.
	s.shell(`helm upgrade troupe "$CHART" --reuse-values`)
	load := s.startWriter()
	if c.ours() {
		s.keepNamesCached()
	}
	s.upgrade(load, "Upgrade with Argo CD or Flux", version)
	s.upgradeWithAMemberDown()
	s.upgrade(load, "Upgrade", "next")
	s.restartWithAMemberDown()
	load.check(t)
}

// upgrade follows a section of the guide, while one client of the Service writes.
func (s *site) upgrade(load *writer, heading, tag string) {
	t := s.t
	s.awaitReady(3)
	lowestReady := s.watchReady()
	client, err := s.newClient(t.Context(), load.password)
	must(t, err)
	defer client.Close()
	last, gap, failures := time.Now(), time.Duration(0), 0
	stop := keep(t, clientPause, func() {
		ctx, cancel := context.WithTimeout(t.Context(), writeGapMax)
		defer cancel()
		_, err := client.Put(ctx, "steady", tag)
		gap = max(gap, time.Since(last))
		if err != nil {
			failures++
			return
		}
		last = time.Now()
	})
	s.follow(heading, "VERSION="+tag)
	stop()
	t.Logf("the longest gap between writes was %.2f s, and %d failed", gap.Seconds(), failures)
	if gap > writeGapMax {
		t.Fatalf("that is more than %v", writeGapMax)
	}
	equal(t, lowestReady(), "2")
	s.wantImage(tag)
	load.check(t)
}

// upgradeWithAMemberDown requires that neither kind of upgrade stops a second member.
func (s *site) upgradeWithAMemberDown() {
	s.shell(holdFirstPod + "; kubectl delete pod troupe-0 --wait=false")
	s.awaitReady(2)
	const upgrade = `helm upgrade troupe "$CHART" --reuse-values --set podAnnotations.changed=yes`
	s.refuses(upgrade, "restarting troupe-2 could lose the quorum")
	s.shell(upgrade + " --set updateStrategy=OnDelete")
	s.refuses(`echo '{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "troupe-2"}}' |
kubectl create --raw /api/v1/namespaces/$NAMESPACE/pods/troupe-2/eviction -f -`, "disruption budget")
	s.shell(releaseFirstPod)
}

// restartWithAMemberDown gives all pods new addresses at once. One stays down, and no other may wait for it.
func (s *site) restartWithAMemberDown() {
	s.shell(holdFirstPod + "; kubectl delete pod troupe-0 --wait=false; kubectl delete pods troupe-1 troupe-2")
	begin := time.Now()
	s.awaitReady(2)
	s.t.Logf("two of three pods were ready %.0f s after all had ended", time.Since(begin).Seconds())
	if strings.Contains(s.shell("kubectl logs troupe-1; kubectl logs troupe-2"), "troupe-0 has not connected") {
		s.t.Error("a pod has waited for the one that is down")
	}
}
