//go:build kubernetes

package platforms

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"troupe/cmd/charttest"
	"troupe/integration/harness"
)

// Only the names of one namespace are cached, for 30 s as in many clusters, because that slows each restart.
const corefile = `. {
  bind %s
  cache 30 upgrade.svc.cluster.local
  kubernetes cluster.local in-addr.arpa {
    kubeconfig /etc/kubernetes/admin.conf kubernetes-admin@kubernetes
    ttl 30
  }
}`

const storageClass = `{"apiVersion":"storage.k8s.io/v1","kind":"StorageClass",
"provisioner":"kubernetes.io/no-provisioner",
"metadata":{"name":"local","annotations":{"storageclass.kubernetes.io/is-default-class":"true"}}}`

// localVolume is an empty directory that belongs to root, as a new disk does. It is used once.
const localVolume = `{"apiVersion":"v1","kind":"PersistentVolume","metadata":{"name":"v%[1]d"},"spec":{"claimRef":%[3]s,
"storageClassName":"local","capacity":{"storage":"10Gi"},"accessModes":["ReadWriteOnce"],
"local":{"path":"/var/lib/volumes/v%[1]d"},"nodeAffinity":{"required":{"nodeSelectorTerms":[{"matchExpressions":[
{"key":"kubernetes.io/hostname","operator":"In","values":[%[2]q]}]}]}}}}`

const volumeCount = 50

// The operators' definitions are not at hand, so these accept any fields.
const openDefinition = `{"apiVersion":"apiextensions.k8s.io/v1","kind":"CustomResourceDefinition",
"metadata":{"name":"%[1]s.%[2]s"},"spec":{"group":"%[2]s","scope":"Namespaced","names":{"kind":"%[3]s",
"plural":"%[1]s"},"versions":[{"name":"v1","served":true,"storage":true,
"schema":{"openAPIV3Schema":{"type":"object","x-kubernetes-preserve-unknown-fields":true}}}]}}`

// cluster is the Kubernetes that the chart is tested on.
type cluster struct {
	kubeconfig string
	// path leads to helm, kubectl and troupectl.
	path string
	// main runs all pods but one, which is on doomed. Both are nil in a contributor's cluster.
	main, doomed *node
}

func newCluster(t *testing.T) *cluster {
	if *kubeconfig != "" {
		return namedCluster(t)
	}
	nodes := newNodes(t, 2)
	c := &cluster{kubeconfig: t.TempDir() + "/config", path: os.Getenv("PATH"), main: nodes[0], doomed: nodes[1]}
	must(t, c.main.groups.weigh(6)) // it runs three clusters
	c.main.initCluster(t, clusterOptions{})
	c.doomed.joinWith(t, c.main, "")
	must(t, os.WriteFile(c.kubeconfig, c.main.read(t, "/etc/kubernetes/admin.conf"), 0o600))

	objects := fmt.Appendf([]byte(storageClass), localVolume, 0, c.doomed.name,
		`{"namespace":"guide","name":"data-troupe-1"}`)
	for i := range volumeCount {
		objects = fmt.Appendf(objects, localVolume, i+1, c.main.name, "null")
	}
	for kind, group := range map[string]string{
		"Certificate": "cert-manager.io", "ServiceMonitor": "monitoring.coreos.com",
		"PrometheusRule": "monitoring.coreos.com",
	} {
		objects = fmt.Appendf(objects, openDefinition, strings.ToLower(kind)+"s", group, kind)
	}
	c.main.write(t, "/root/objects.json", objects)
	c.main.write(t, "/etc/Corefile", fmt.Appendf(nil, corefile, c.main.ip))
	c.doomed.shell(t, "mkdir -p /var/lib/volumes/v0/lost+found")
	c.main.shell(t, fmt.Sprintf(`mkdir -p /var/lib/volumes/v{1..%d}/lost+found
systemctl start kube-proxy coredns
kubectl create --validate=false -f objects.json
kubectl taint node %s node-role.kubernetes.io/control-plane-
kubectl taint node %s doomed:PreferNoSchedule
kubectl wait --timeout 3m --for condition=Established crd --all
kubectl wait --timeout 3m --for condition=Ready nodes --all`, volumeCount, c.main.name, c.doomed.name))
	return c
}

func namedCluster(t *testing.T) *cluster {
	must(t, lookPaths("kubectl", "openssl", "git"))
	helm, err := charttest.Helm(t.Context())
	must(t, err)
	ctl, err := harness.BuildTroupeCtl()
	must(t, err)
	return &cluster{kubeconfig: inRepository(*kubeconfig),
		path: filepath.Dir(ctl) + ":" + filepath.Dir(helm) + ":" + os.Getenv("PATH")}
}

// ours reports whether the cluster runs on the test's own machines.
func (c *cluster) ours() bool { return c.main != nil }
