//go:build kubernetes

package kubernetes

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"troupe/integration/harness"
)

func TestMoveFromEtcd35(t *testing.T) {
	nodes := newNodes(t, 3)
	for _, n := range nodes {
		n.program = os.Getenv(etcd35Env)
	}
	admin := nodes[0]
	apiServer := initCluster(t, nodes, "etcd: {local: {imageTag: 3.5.30-0}}\n") // kubeadm chooses the flags by the tag
	if !slices.Contains(admin.etcd.Command, "--experimental-initial-corrupt-check=true") {
		t.Fatal("this kubeadm does not write the flags of etcd 3.5")
	}
	for _, n := range nodes[1:] {
		n.join(t, admin)
	}
	load := startSteadyLoad(t, admin)
	for _, to := range []struct{ program, version string }{{"", "3.7."}, {os.Getenv(etcd35Env), "3.5."}} {
		for _, n := range nodes {
			load.advance(t)
			n.etcd.terminate()
			load.advance(t)
			n.program = to.program
			n.etcd = n.startPod(t, "etcd")
			n.etcd.waitProbes(t)
			status, err := n.client(t).Status(harness.Context(t, limit), n.clientURL())
			if err != nil || !strings.HasPrefix(status.Version, to.version) {
				t.Fatalf("%s: %+v, %v", n.name, status, err)
			}
			t.Logf("%s reports %s after %d objects", n.name, status.Version, load.created.Load())
			moveLeader(t, nodes, n) // so that each kind leads the other
		}
		load.advance(t)
		compareHashes(t, nodes, load.collections[0].list(t).meta.ResourceVersion)
	}
	load.check(t)
	apiServer.waitProbes(t)
}

// steadyLoad creates ConfigMaps and Secrets, one after the other, and watches them.
type steadyLoad struct {
	collections []*collection
	created     atomic.Int64
	stopWriting func()
}

func startSteadyLoad(t *testing.T, admin *node) *steadyLoad {
	run(t, admin.command(t.Context(), "kubectl", "create", "namespace", namespace))
	var watchers, writer sync.WaitGroup
	t.Cleanup(watchers.Wait)
	ctx, cancel := context.WithCancel(t.Context())
	l := &steadyLoad{stopWriting: func() { cancel(); writer.Wait() }}
	t.Cleanup(l.stopWriting)
	for _, kind := range []string{"ConfigMap", "Secret"} {
		c := &collection{kind: kind, admin: admin, acknowledged: map[string]int64{}, watched: map[string]object{}}
		c.revision = c.list(t).meta.ResourceVersion
		watchers.Go(func() { c.watch(t.Context(), t) })
		l.collections = append(l.collections, c)
	}
	a := newAPI(t, admin)
	a.url, _, _ = strings.Cut(a.url, "/api/")
	writer.Go(func() {
		var longest time.Duration
		for i := 0; ctx.Err() == nil && !t.Failed(); i++ {
			began := time.Now()
			l.collections[i%2].post(t, a, fmt.Sprint("o", i))
			longest = max(longest, time.Since(began))
			l.created.Add(1)
		}
		t.Logf("the slowest creation took %v", longest.Round(time.Millisecond))
	})
	return l
}

// post creates an object. A request may fail once, because etcd drops proposals while it hands over the leadership.
func (c *collection) post(t *testing.T, a api, name string) {
	body := fmt.Sprintf(`{"metadata":{"name":%q},"data":{"value":%q}}`, name, payload(name))
	_, err := a.call(t.Context(), http.MethodPost, c.path(), body)
	if err != nil {
		t.Log("repeating:", err)
		c.retries++
		time.Sleep(time.Second)
		_, err = a.call(t.Context(), http.MethodPost, c.path(), body)
	}
	if err != nil && !strings.Contains(err.Error(), "AlreadyExists") {
		t.Error(err)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.acknowledged[name] = 0
}

// advance waits until the API server has created 200 further objects.
func (l *steadyLoad) advance(t *testing.T) {
	want := l.created.Load() + 200
	eventually(t, "the API server creates objects", func() error {
		if left := want - l.created.Load(); left > 0 {
			return fmt.Errorf("%d to go", left)
		}
		return nil
	})
}

// check ends the load, and requires that the watches and a list have each object.
func (l *steadyLoad) check(t *testing.T) {
	l.stopWriting()
	for _, c := range l.collections {
		c.waitWatched(t, len(c.acknowledged))
		c.check(t)
		all := c.list(t)
		all.finish(t)
		all.check(t)
		if len(all.objects) != len(c.acknowledged) {
			t.Errorf("listed %d of %d %ss", len(all.objects), len(c.acknowledged), c.kind)
		}
	}
}
