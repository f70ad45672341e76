//go:build kubernetes

package troupectl

import (
	"os"
	"strings"
	"testing"

	"troupe/integration/harness"
	"troupe/integration/tools/manual"
)

// TestUndoDeletedNamespace runs the manual's commands on a real control plane. It needs micromamba, but not root:
//
//	go test -tags slow,kubernetes ./integration/tools/troupectl -run UndoDeletedNamespace
func TestUndoDeletedNamespace(t *testing.T) {
	harness.TroupeOnly(t, "continuous backup")
	backup := t.TempDir()
	r := newRevertRig(t, harness.Troupe, "--backup-url="+backup, "--backup-flush-interval=200ms")
	r.tool = r.with("TROUPE_BACKUP_URL=" + backup)
	r.awaitOutput(t, "is valid", "backup", "verify")
	c := startControlPlane(t, r)
	shell := func(script string) string { return c.bash.ok(t, "-euc", script) }

	page, err := os.ReadFile("../../../docs/kubeadm.md")
	must(t, err)
	guide := strings.Join(manual.Commands(string(page), "Undo a deleted namespace"), "")
	for written, here := range map[string]string{
		"/etc/kubernetes": c.dir, ":10257": ":" + c.managerPort, "troupectl revert ": "troupectl revert --yes ",
	} {
		matches(t, guide, written)
		guide = strings.ReplaceAll(guide, written, here)
	}

	shell(`kubectl create namespace shop
kubectl create namespace shop-2
kubectl label namespace shop team=sales
kubectl -n shop create deployment web --image none --replicas 2
kubectl -n shop expose deployment web --port 80
kubectl -n shop wait --for 'jsonpath={.status.replicas}=2' --timeout 100s deployment/web
kubectl -n shop create secret generic login --from-literal password=swordfish`)
	for _, key := range []string{"/registry/secrets/shop/login", "/registry/namespaces/shop"} {
		matches(t, r.state(key, 0)[key].value, "^k8s:enc:aesgcm:")
	}
	const list = `kubectl -n shop get secrets,serviceaccounts,services,deployments,replicasets,pods -o ` +
		`'jsonpath={range .items[*]}{.kind} {.metadata.uid} {.data}{.spec.clusterIP}{.metadata.deletionTimestamp}{"\n"}{end}'`
	before := shell(list)
	matches(t, before, `^Secret .*"c3dvcmRmaXNo".*\n(.+\n){6}$`)

	for _, source := range []string{"history", "chain"} {
		shell("kubectl delete namespace shop; kubectl -n shop-2 create configmap " + source)
		equal(t, shell(list), "")
		r.awaitOutput(t, source, "backup", "log", "/registry/configmaps/shop-2/")
		if source == "chain" {
			r.ok(t, "compact", "current")
		}
		screen := shell("exec 2>&1\n" + guide)
		t.Log(screen)
		matches(t, screen, `shop +Active(?s:.*)create +/registry/secrets/shop/login\n(?s:.*)'s `+source)

		// The namespace controller and the garbage collector work again, and leave the objects alone.
		shell(`kubectl create namespace other; kubectl delete namespace other
kubectl -n shop-2 delete --cascade=foreground configmap ` + source)
		equal(t, shell(list), before)
		matches(t, shell("kubectl get namespace shop --show-labels"), `Active.*team=sales`)
	}
}
