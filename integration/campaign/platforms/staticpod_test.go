//go:build kubernetes

package platforms

import "testing"

const manifests = "/etc/kubernetes/manifests/"

// staticPod is a process that the node's kubelet runs from a manifest.
type staticPod struct {
	node      *node
	name, pid string
}

// awaitPod waits until etcd or kube-apiserver passes the probes that kubeadm gives it.
func (n *node) awaitPod(t *testing.T, name string) *staticPod {
	t.Helper()
	origin := "http://127.0.0.1:2381"
	if name == "kube-apiserver" {
		origin = "https://" + n.ip + ":6443"
	}
	n.await(t, "curl -fsS --fail-early --max-time 15 --cacert "+pki+"ca.crt "+origin+"/{livez,readyz}")
	return &staticPod{node: n, name: name, pid: n.shell(t, "pgrep -x "+name)}
}

// check requires that the process passes its probes, and that neither a crash nor the kubelet has restarted it.
func (p *staticPod) check(t *testing.T) {
	t.Helper()
	if p.node.awaitPod(t, p.name).pid != p.pid {
		t.Fatalf("%s on %s was restarted", p.name, p.node.name)
	}
}

// kill sends SIGKILL, and takes the manifest away so that the pod stays down.
func (p *staticPod) kill(t *testing.T) {
	t.Helper()
	p.node.shell(t, "kill -KILL "+p.pid+"; mv "+manifests+p.name+".yaml /root")
}

// restart undoes kill.
func (p *staticPod) restart(t *testing.T) {
	t.Helper()
	p.node.await(t, "! pgrep -x "+p.name)
	p.node.shell(t, "mv /root/"+p.name+".yaml "+manifests)
	p.pid = p.node.awaitPod(t, p.name).pid
}
