//go:build kubernetes

package platforms

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
)

const (
	pki        = "/etc/kubernetes/pki/"
	configPath = "/etc/kubeadm.yaml"
)

// The host's kernel may hide its configuration, which SystemVerification reads.
const nodeConfig = `apiVersion: kubeadm.k8s.io/v1beta4
nodeRegistration: {imagePullPolicy: Never, ignorePreflightErrors: [SystemVerification]}
patches: {directory: /etc/kubernetes/patches}
`

// The disk is the host's, so its use must not make the kubelet delete images or pods.
const kubeletConfig = `apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: cgroupfs
oomScoreAdj: 0
failSwapOn: false
imageGCHighThresholdPercent: 100
evictionHard: {nodefs.available: 1Mi, imagefs.available: 1Mi}
`

const initConfig = nodeConfig + `kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: %[1]s}
skipPhases: [addon]
---
` + kubeletConfig + `clusterDNS: [%[1]s]
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: ` + kubernetesVersion + `
imageRepository: localhost
controlPlaneEndpoint: %[1]s
encryptionAlgorithm: ECDSA-P256
etcd:
  local: {imageRepository: localhost, imageTag: %[2]s, extraArgs: [%[3]s]}
apiServer:
  extraArgs: [%[4]s]
`

const joinConfig = nodeConfig + `kind: JoinConfiguration
discovery: {file: {kubeConfigPath: /root/first.conf}}
`

func TestKubeadm(t *testing.T) {
	takeTurn(t)
	t.Run("ControlPlane", testControlPlane)
	t.Run("Overrides", testOverrides)
	t.Run("UndoNamespaceDeletion", testUndoNamespaceDeletion)
}

// node is a machine with containerd and a kubelet.
type node struct {
	*machine
	etcd *staticPod
}

var importImages = `systemctl start containerd
for file in /shared/images/*; do ctr -n k8s.io images import $file; done
image=$(ctr -n k8s.io images list -q | grep /troupe:)
ctr -n k8s.io images tag $image ${image%:*}:next localhost/etcd:` + troupeTag + `
systemctl stop containerd`

// shareImages copies containerd's directory $0 into $1. Only its databases are ever changed, so the rest can be links.
const shareImages = `cd "$0"; cp -al . "$1"; cp --remove-destination --parents */*.db "$1"`

// imported guards the copy of the images that all nodes start from. Importing them takes longer than kubeadm init.
var imported sync.Once

// newNodes boots nodes that have all images.
func newNodes(t *testing.T, count int) (nodes []*node) {
	const containerd = "/var/lib/containerd"
	machines := newMachines(t, count)
	images := workDir() + "/containerd"
	imported.Do(func() {
		m := newMachines(t, 1)[0]
		m.shell(t, importImages)
		m.powerOff(t)
		must(t, os.Rename(m.disk+containerd, images))
	})
	for _, m := range machines {
		run(t, command(t.Context(), "sh", "-ec", shareImages, images, m.disk+containerd))
		m.shell(t, "/shared/node "+m.ip+" "+m.podSubnet)
		nodes = append(nodes, &node{machine: m})
	}
	return nodes
}

func (n *node) clientURL() string { return "https://" + n.ip + ":2379" }

func clientURLs(nodes []*node, separator string) string {
	var urls []string
	for _, n := range nodes {
		urls = append(urls, n.clientURL())
	}
	return strings.Join(urls, separator)
}

// clusterOptions are the differences from kubeadm's defaults with troupe as etcd. Flags have the form name=value.
type clusterOptions struct {
	etcdTag                   string
	etcdFlags, apiServerFlags []string
}

// uncachedConfigMaps lets their pages and watches reach the store.
const uncachedConfigMaps = "watch-cache-sizes=configmaps#0"

func (n *node) writeConfig(t *testing.T, o clusterOptions) {
	extraArgs := func(flags []string) string {
		var items []string
		for _, flag := range flags {
			name, value, _ := strings.Cut(flag, "=")
			items = append(items, fmt.Sprintf("{name: %s, value: %q}", name, value))
		}
		return strings.Join(items, ", ")
	}
	n.write(t, configPath, fmt.Appendf(nil, initConfig, n.ip, cmp.Or(o.etcdTag, troupeTag), extraArgs(o.etcdFlags),
		extraArgs(o.apiServerFlags)))
}

func (n *node) kubeadm(t *testing.T, args string) string {
	t.Helper()
	return n.shell(t, "kubeadm "+args+" -v=1 --config "+configPath+" 2>&1")
}

// initCluster runs kubeadm init.
func (n *node) initCluster(t *testing.T, o clusterOptions) (apiServer *staticPod) {
	n.writeConfig(t, o)
	n.kubeadm(t, "init")
	n.etcd = n.awaitPod(t, "etcd")
	t.Logf("%s: kubeadm init has finished", n.name)
	return n.awaitPod(t, "kube-apiserver")
}

// join makes the node part of the control plane. kubeadm adds its member as a learner, and promotes it.
func (n *node) join(t *testing.T, first *node) {
	for _, shared := range []string{
		"ca.crt", "ca.key", "sa.pub", "sa.key", "front-proxy-ca.crt", "front-proxy-ca.key", "etcd/ca.crt", "etcd/ca.key",
		"../super-admin.conf",
	} {
		n.write(t, pki+shared, first.read(t, pki+shared))
	}
	contains(t, n.joinWith(t, first, "controlPlane: {localAPIEndpoint: {advertiseAddress: "+n.ip+"}}"), "was promoted")
	n.etcd = n.awaitPod(t, "etcd")
	t.Logf("%s: added as a learner, promoted, and passes its probes", n.name)
}

func (n *node) joinWith(t *testing.T, first *node, config string) string {
	first.await(t, "kubectl -n kube-system get pod etcd-"+first.name) // by which kubeadm finds the members
	n.write(t, "/root/first.conf", first.read(t, "/etc/kubernetes/admin.conf"))
	n.write(t, configPath, []byte(joinConfig+config))
	printed := n.kubeadm(t, "join")
	first.await(t, "kubectl get node "+n.name) // kubeadm does not wait for a worker's kubelet to register
	return printed
}
