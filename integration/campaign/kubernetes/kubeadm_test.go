//go:build kubernetes

package kubernetes

import (
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"troupe/integration/harness"
)

const (
	pki        = "/etc/kubernetes/pki/"
	configPath = "/etc/kubeadm.yaml"
)

// etcd keeps all of kubeadm's defaults. The only API server uses all three members so that it fails over, and has no
// watch cache for ConfigMaps, so that their pages and watches reach the store. The pinned version avoids a lookup.
const initConfig = `apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
nodeRegistration: {name: %[1]s, criSocket: "unix:///var/lib/none.sock"}
localAPIEndpoint: {advertiseAddress: %[2]s}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: %[3]s
controlPlaneEndpoint: %[2]s
apiServer:
  extraArgs:
  - {name: etcd-servers, value: "%[4]s"}
  - {name: watch-cache-sizes, value: "configmaps#0"}
`

const joinConfig = `apiVersion: kubeadm.k8s.io/v1beta4
kind: JoinConfiguration
nodeRegistration: {name: %s, criSocket: "unix:///var/lib/none.sock"}
controlPlane: {localAPIEndpoint: {advertiseAddress: %s}}
discovery: {file: {kubeConfigPath: /etc/kubernetes/admin.conf}}
timeouts: {discovery: 30s}
`

func (n *node) clientURL() string { return "https://" + n.ip + ":2379" }

func clientURLs(nodes []*node, separator string) string {
	var urls []string
	for _, n := range nodes {
		urls = append(urls, n.clientURL())
	}
	return strings.Join(urls, separator)
}

func (n *node) kubeadm(t *testing.T, args string) *exec.Cmd {
	t.Logf("%s: kubeadm %s", n.name, args)
	return n.command(harness.Context(t, limit), strings.Fields("kubeadm "+args+" -v=1 --config "+configPath)...)
}

// initCluster starts etcd and the API server on the first node. moreArgs are further lines of its extraArgs,
// or further sections of the ClusterConfiguration.
func initCluster(t *testing.T, nodes []*node, moreArgs ...string) (apiServer *pod) {
	n := nodes[0]
	version := run(t, n.command(t.Context(), "kubeadm", "version", "-o", "short"))
	t.Log("Kubernetes", version)
	config := fmt.Sprintf(initConfig, n.name, n.ip, version, clientURLs(nodes, ","))
	n.write(t, configPath, []byte(config+strings.Join(moreArgs, "")))
	for _, phase := range []string{"certs all", "kubeconfig all", "etcd local", "control-plane apiserver"} {
		run(t, n.kubeadm(t, "init phase "+phase))
	}
	n.etcd = n.startPod(t, "etcd")
	t.Logf("%s: %s", n.name, strings.Join(n.etcd.Command, " "))
	n.etcd.waitProbes(t)
	apiServer = n.startPod(t, "kube-apiserver")
	apiServer.waitProbes(t)
	mirrorEtcd(t, n, n)
	run(t, n.kubeadm(t, "init phase upload-config all"))
	run(t, n.kubeadm(t, "init phase bootstrap-token")) // publishes cluster-info, which a joining node reads
	return apiServer
}

// join lets kubeadm add the node's member as a learner and promote it.
func (n *node) join(t *testing.T, first *node) {
	for _, shared := range []string{
		"ca.crt", "ca.key", "sa.pub", "sa.key", "front-proxy-ca.crt", "front-proxy-ca.key", "etcd/ca.crt", "etcd/ca.key",
		"../admin.conf",
	} {
		n.write(t, pki+shared, first.read(t, pki+shared))
	}
	n.write(t, configPath, fmt.Appendf(nil, joinConfig, n.name, n.ip))
	run(t, n.kubeadm(t, "join phase control-plane-prepare certs"))
	phase := "control-plane-join etcd"
	if strings.Contains(run(t, n.command(t.Context(), "kubeadm", "join", "phase", "--help")), "etcd-join") {
		phase = "etcd-join"
	}
	var joining sync.WaitGroup
	t.Cleanup(joining.Wait)
	joining.Go(func() {
		out, err := n.kubeadm(t, "join phase "+phase).CombinedOutput()
		if err != nil || !strings.Contains(string(out), "was promoted") {
			t.Errorf("kubeadm did not promote the learner: %v\n%s", err, out)
		}
	})
	n.etcd = n.startPod(t, "etcd")
	joining.Wait()
	n.etcd.waitProbes(t)
	mirrorEtcd(t, first, n)
	t.Logf("%s: added as a learner, promoted, and passes its probes", n.name)
}
