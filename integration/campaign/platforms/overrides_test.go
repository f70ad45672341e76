//go:build kubernetes

package platforms

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/harness"
)

// standaloneKubelet runs static pods without a control plane.
const standaloneKubelet = kubeletConfig + `staticPodPath: ` + manifests + `
authentication: {webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
enableServer: false
`

// The second cluster gets the types that docs/sizing.md moves, and ConfigMaps, which carry the load.
const overrides = "etcd-servers-overrides=/events#%[1]s,coordination.k8s.io/leases#%[1]s,/pods#%[1]s,/configmaps#%[1]s"

const sampleObjects = `
{"apiVersion":"v1","kind":"Pod","metadata":{"name":"sample"},"spec":{"containers":[{"name":"c","image":"none"}]}}
{"apiVersion":"v1","kind":"Event","metadata":{"name":"sample"},"involvedObject":{"namespace":"` + namespace + `"}}
{"apiVersion":"coordination.k8s.io/v1","kind":"Lease","metadata":{"name":"sample"}}
`

func testOverrides(t *testing.T) {
	nodes := newNodes(t, 4)
	admin, shard := nodes[0], nodes[1:]
	initExternalCluster(t, shard, admin)
	flags := []string{uncachedConfigMaps, fmt.Sprintf(overrides, clientURLs(shard, ";"))}
	apiServer := admin.initCluster(t, clusterOptions{apiServerFlags: flags})
	collections := loadThroughKills(t, admin, shard)
	compareHashes(t, shard, collections[0].list(t).meta.ResourceVersion)

	admin.await(t, "kubectl -n "+namespace+" get serviceaccount default")
	create := admin.command(t.Context(), "kubectl", "create", "-n", namespace, "--validate=false", "-f-")
	create.Stdin = strings.NewReader(sampleObjects)
	run(t, create)
	first, second := admin.client(t), shard[0].client(t)
	for _, moved := range []string{"events", "leases", "pods", "configmaps"} {
		requireOnlyIn(t, moved, second, first)
	}
	for _, kept := range []string{"secrets", "serviceaccounts", "namespaces"} {
		requireOnlyIn(t, kept, first, second)
	}
	requireEventExpiry(t, second)

	// A compaction would have ended the paged lists above.
	apiServer.kill(t)
	admin.writeConfig(t, clusterOptions{apiServerFlags: append(flags, "etcd-compaction-interval=2s")})
	admin.kubeadm(t, "init phase control-plane apiserver")
	admin.awaitPod(t, "kube-apiserver")
	admin.etcd.check(t)
	waitCompacted(t, first)
	waitCompacted(t, second)
	run(t, admin.command(t.Context(), "kubectl", "get", "-n", namespace, "pod/sample", "event/sample", "secret/o0"))
}

// initExternalCluster starts a cluster on the nodes, and gives its CA to the API server's node: kube-apiserver has one
// CA file and one client certificate for all clusters.
func initExternalCluster(t *testing.T, nodes []*node, admin *node) {
	var peers []string
	for _, n := range nodes {
		peers = append(peers, n.name+"=https://"+n.ip+":2380")
	}
	for _, n := range nodes {
		n.writeConfig(t, clusterOptions{etcdFlags: []string{"initial-cluster=" + strings.Join(peers, ",")}})
	}
	nodes[0].kubeadm(t, "init phase certs etcd-ca")
	for _, n := range append([]*node{admin}, nodes[1:]...) {
		for _, file := range []string{"etcd/ca.crt", "etcd/ca.key"} {
			n.write(t, pki+file, nodes[0].read(t, pki+file))
		}
	}
	for _, n := range nodes {
		for _, name := range []string{"etcd-server", "etcd-peer", "etcd-healthcheck-client"} {
			n.kubeadm(t, "init phase certs "+name)
		}
		n.kubeadm(t, "init phase etcd local")
		n.write(t, "/etc/kubelet.yaml", []byte(standaloneKubelet))
		n.shell(t, "systemd-run kubelet --config /etc/kubelet.yaml")
	}
	for _, n := range nodes {
		n.etcd = n.awaitPod(t, "etcd")
	}
}

func requireOnlyIn(t *testing.T, resource string, owner, other *clientv3.Client) {
	count := func(c *clientv3.Client) int64 {
		r, err := c.Get(harness.Context(t, limit), "/registry/"+resource+"/", clientv3.WithPrefix(), clientv3.WithCountOnly())
		must(t, err)
		return r.Count
	}
	owned, stray := count(owner), count(other)
	t.Logf("%s: %d keys at %v, %d at %v", resource, owned, owner.Endpoints(), stray, other.Endpoints())
	if owned == 0 || stray > 0 {
		t.Errorf("%s belong in the first of these clusters alone", resource)
	}
}

// requireEventExpiry checks that the sample event has a lease of the cluster that stores it.
func requireEventExpiry(t *testing.T, c *clientv3.Client) {
	ctx := harness.Context(t, limit)
	event, err := c.Get(ctx, "/registry/events/"+namespace+"/sample")
	must(t, err)
	if len(event.Kvs) != 1 {
		t.Fatalf("%d keys for the sample event", len(event.Kvs))
	}
	lease, err := c.TimeToLive(ctx, clientv3.LeaseID(event.Kvs[0].Lease))
	must(t, err)
	if lease.TTL <= 0 {
		t.Errorf("the event's lease %x has a TTL of %d", lease.ID, lease.TTL)
	}
}

func waitCompacted(t *testing.T, c *clientv3.Client) {
	eventually(t, fmt.Sprint("the API server compacts ", c.Endpoints()), func() error {
		_, err := c.Get(harness.Context(t, limit), "any", clientv3.WithRev(1))
		if errors.Is(err, rpctypes.ErrCompacted) {
			return nil
		}
		return errors.Join(errors.New("revision 1 is not compacted"), err)
	})
}
