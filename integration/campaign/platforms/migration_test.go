//go:build kubernetes

package platforms

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// move follows docs/kubeadm.md. Each API server uses only its own member, as kubeadm sets it up.
type move struct {
	t     *testing.T
	nodes []*node
	load  *steadyLoad
}

func TestKubeadmMove(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t, 3)
	first := nodes[0]
	oldTag := etcdReleases[*etcdMinor].tag
	// Before a kubelet starts the new member, it calls its API server, which has none, and waits for this timeout.
	const timeout = "request-timeout=15s"
	first.initCluster(t, clusterOptions{etcdTag: oldTag, apiServerFlags: []string{uncachedConfigMaps, timeout}})
	if *etcdMinor == "3.5" { // kubeadm chooses the flags by the tag
		contains(t, string(first.read(t, manifests+"etcd.yaml")), "--experimental-initial-corrupt-check=true")
	}
	for _, n := range nodes[1:] {
		n.join(t, first)
	}
	m := &move{t: t, nodes: nodes, load: startSteadyLoad(t, nodes)}
	for _, n := range nodes {
		m.follow(n, m.blocks("Prepare a move")[0], oldTag)
	}
	forward := m.blocks("Move or upgrade")
	m.follow(first, forward[0], troupeTag)
	m.changeNodes(forward[1], troupeTag, "troupe")

	// The upgrade must work without etcd's files. The way back needs them again.
	const saved = "/etc/kubernetes/etcd-before-troupe.yaml"
	manifest := first.read(t, saved)
	m.follow(first, m.blocks("Remove etcd")[0]+"! ctr -n k8s.io images list -q | grep :$TAG", oldTag)
	m.follow(first, forward[0], newerTag)
	m.changeNodes(forward[1], newerTag, "troupe-newer")
	first.write(t, saved, manifest)
	first.shell(t, "ctr -n k8s.io images import /shared/images/etcd-old.tar")

	back := m.blocks("Go back")
	m.follow(first, back[0], oldTag)
	if *etcdMinor == "3.6" {
		m.follow(first, back[1], oldTag)
	}
	m.changeNodes(back[2], oldTag, "etcd-old")
	m.load.check(t)
}

func (m *move) blocks(heading string) []string { return manual(m.t, "kubeadm.md", heading) }

// follow runs a block of the page, with an editor that sets the tag.
func (m *move) follow(n *node, block, tag string) {
	m.t.Helper()
	n.shell(m.t, "TAG="+tag+`; export KUBE_EDITOR="sed -i 's/imageTag: .*/imageTag: $TAG/'"`+"\n"+
		m.blocks("Set up the shell")[0]+block)
}

// changeNodes runs the block on each node, after which its member must be that program of /shared/bin.
func (m *move) changeNodes(block, tag, program string) {
	t := m.t
	for _, n := range m.nodes {
		n.etcd.check(t)
		began := time.Now()
		m.follow(n, block, tag)
		n.etcd = n.awaitPod(t, "etcd")
		n.shell(t, "cmp /proc/"+n.etcd.pid+"/exe /shared/bin/"+program)
		t.Logf("%s runs %s after %.0f s; %d objects", n.name, tag, time.Since(began).Seconds(), m.load.created.Load())
		n.awaitPod(t, "kube-apiserver")
		moveLeader(t, m.nodes, n) // so that each kind leads the other
		m.load.advance(t)
	}
	compareHashes(t, m.nodes, m.load.collections[0].list(t).meta.ResourceVersion)
}

// steadyLoad creates ConfigMaps and Secrets, one after the other, and watches them.
type steadyLoad struct {
	collections []*collection
	created     atomic.Int64
	stopWriting func()
	// servers are the API servers, beginning with the one in use.
	servers []*apiClient
}

func startSteadyLoad(t *testing.T, nodes []*node) *steadyLoad {
	admin := nodes[0]
	run(t, admin.command(t.Context(), "kubectl", "create", "namespace", namespace))
	var watchers, writer sync.WaitGroup
	t.Cleanup(watchers.Wait)
	ctx, cancel := context.WithCancel(t.Context())
	l := &steadyLoad{stopWriting: func() { cancel(); writer.Wait() }}
	t.Cleanup(l.stopWriting)
	for _, kind := range []string{"ConfigMap", "Secret"} {
		c := &collection{kind: kind, admin: admin, acknowledged: map[string]int64{}, watched: map[string]object{}}
		c.revision = c.list(t).meta.ResourceVersion
		watchers.Go(func() { c.watch(t.Context(), t, nodes...) })
		l.collections = append(l.collections, c)
	}
	for _, n := range nodes {
		l.servers = append(l.servers, n.apiClient(t))
	}
	writer.Go(func() {
		var longest time.Duration
		for i := 0; pause(ctx, clientPause) && !t.Failed(); i++ {
			began := time.Now()
			l.post(t, l.collections[i%2], fmt.Sprint("o", i))
			longest = max(longest, time.Since(began))
			l.created.Add(1)
		}
		t.Logf("the slowest creation took %v", longest.Round(time.Millisecond))
	})
	return l
}

// post creates an object. After a failure it turns to the next API server, as a load balancer would. One of them may
// have no member, and a second may fail because etcd drops proposals while it hands over the leadership.
func (l *steadyLoad) post(t *testing.T, c *collection, name string) {
	body := fmt.Sprintf(`{"metadata":{"name":%q},"data":{"value":%q}}`, name, payload(name))
	var err error
	for range l.servers {
		_, err = l.servers[0].call(5*time.Second, http.MethodPost, c.path(), body)
		if err == nil || strings.Contains(err.Error(), "AlreadyExists") {
			break
		}
		t.Log("turning to the next API server:", err)
		c.retries++
		l.servers = append(l.servers[1:], l.servers[0])
	}
	if err != nil && !strings.Contains(err.Error(), "AlreadyExists") {
		t.Error(err)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.acknowledged[name] = 0
}

// advance waits until the API server has created 10 further objects.
func (l *steadyLoad) advance(t *testing.T) {
	want := l.created.Load() + 10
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
