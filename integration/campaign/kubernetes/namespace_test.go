//go:build kubernetes

package kubernetes

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"troupe/integration/harness"
)

const (
	archiveDir        = "/var/lib/archive"
	controllerManager = "kube-controller-manager"
)

const widgetDefinition = `{"apiVersion":"apiextensions.k8s.io/v1","kind":"CustomResourceDefinition",
"metadata":{"name":"widgets.shop.example.com"},"spec":{"group":"shop.example.com","scope":"Namespaced",
"names":{"kind":"Widget","plural":"widgets"},
"versions":[{"name":"v1","served":true,"storage":true,"schema":{"openAPIV3Schema":{"type":"object"}}}]}}`

// fillShop creates the namespace. Its Secret sorts before the Widget that owns it, and Pods before their ReplicaSet.
const fillShop = `kubectl create namespace shop
kubectl -n shop create configmap settings --from-literal colour=blue
kubectl -n shop create deployment web --image none --replicas 2
kubectl -n shop expose deployment web --port 80
kubectl -n shop create role reader --verb get --resource pods
OWNER=$(echo '{"apiVersion":"shop.example.com/v1","kind":"Widget","metadata":{"name":"w"}}' |
  kubectl -n shop create -f- -o 'jsonpath={.metadata.uid}')
echo '{"apiVersion":"v1","kind":"Secret","stringData":{"password":"p"},"metadata":{"name":"owned","ownerReferences":
  [{"apiVersion":"shop.example.com/v1","kind":"Widget","name":"w","uid":"'$OWNER'"}]}}' | kubectl -n shop create -f-
kubectl create namespace shop-2
kubectl -n shop-2 create configmap shop`

func TestUndoNamespaceDeletion(t *testing.T) {
	n := newNodes(t, 1)[0]
	initCluster(t, []*node{n})
	n.startArchiving(t)
	run(t, n.kubeadm(t, "init phase control-plane controller-manager"))
	controllers := n.startPod(t, controllerManager)

	n.shell(t, "echo '"+widgetDefinition+`' | kubectl create -f-
until kubectl get widgets; do sleep 1; done
`+fillShop)
	var before map[string]string
	eventually(t, "the controllers fill the namespace", func() error {
		// 2 ConfigMaps, 2 Pods, and one of each of the other 9 types.
		if before = n.shopObjects(t); len(before) != 13 {
			return fmt.Errorf("it has %v", before)
		}
		return nil
	})
	n.awaitGarbageCollector(t)
	n.shell(t, "kubectl -n shop-2 delete configmap shop; kubectl delete namespace shop --timeout 3m")
	if left := n.shopObjects(t); len(left) > 0 {
		t.Fatalf("the deletion left %v", left)
	}
	n.awaitArchive(t, "/registry/namespaces/shop --deletions", "DELETE")

	screen := n.followGuide(t, controllers)
	for _, want := range []string{
		`\nNamespace\n(?s:.*)\nActive\n`, `create +/registry/namespaces/shop\n`, `shop +Active`,
	} {
		if !regexp.MustCompile(want).MatchString(screen) {
			t.Errorf("nothing matches %s", want)
		}
	}
	if strings.Contains(screen, "shop-2") || strings.Contains(screen, "Terminating") {
		t.Error("the guide selected another namespace, or too late a moment")
	}

	n.startPod(t, controllerManager)
	n.awaitGarbageCollector(t)
	n.shell(t, "kubectl delete namespace shop-2 --timeout 3m") // the namespace controller runs too
	if after := n.shopObjects(t); !maps.Equal(after, before) {
		t.Errorf("the namespace had\n%v\nand has\n%v", before, after)
	}
	n.shell(t, `test "$(kubectl get namespace shop -o 'jsonpath={.status.phase}')" = Active
test "$(kubectl -n shop get configmap settings -o 'jsonpath={.data.colour}')" = blue
kubectl wait --for create --timeout 3m ipaddress/$(kubectl -n shop get service web -o 'jsonpath={.spec.clusterIP}')
kubectl -n shop scale deployment web --replicas 3
kubectl -n shop wait --for 'jsonpath={.status.replicas}=3' --timeout 3m deployment/web`)
	t.Logf("%d objects are back with their UIDs, and the controllers manage them", len(before))
}

// startArchiving restarts the node's member with a continuous backup, and waits for its base.
func (n *node) startArchiving(t *testing.T) {
	n.etcd.kill()
	const path, command = manifests + "etcd.yaml", "\n    - etcd\n"
	n.write(t, path, []byte(strings.Replace(string(n.read(t, path)), command,
		command+"    - --backup-url="+archiveDir+"\n", 1)))
	n.etcd = n.startPod(t, "etcd")
	n.etcd.waitProbes(t)
	n.shell(t, "until troupectl backup verify && kubectl get --raw /readyz; do sleep 1; done")
}

func (n *node) awaitArchive(t *testing.T, logArgs, want string) {
	n.shell(t, fmt.Sprintf("until troupectl backup log %s | grep %s; do sleep 1; done", logArgs, want))
}

// awaitGarbageCollector returns once the garbage collector has deleted an object whose owner is a missing Widget.
func (n *node) awaitGarbageCollector(t *testing.T) {
	n.shell(t, `echo '{"apiVersion":"v1","kind":"Secret","metadata":{"name":"orphan","ownerReferences":
  [{"apiVersion":"shop.example.com/v1","kind":"Widget","name":"none","uid":"none"}]}}' | kubectl -n shop create -f-
while test -n "$(kubectl -n shop get secret orphan --ignore-not-found)"; do sleep 1; done`)
}

// followGuide runs the guide's commands in one shell, and stops the controller manager as a kubelet would.
func (n *node) followGuide(t *testing.T, controllers *pod) (screen string) {
	page, err := os.ReadFile("../../../docs/point-in-time-restore.md")
	must(t, err)
	_, section, _ := strings.Cut(string(page), "\n## Undo a deleted Kubernetes namespace\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var script strings.Builder
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, -1) {
		script.WriteString(block[1])
	}
	var kubelet sync.WaitGroup
	done := make(chan struct{})
	defer kubelet.Wait()
	defer close(done)
	kubelet.Go(func() {
		for {
			if _, err := os.Stat(n.root + manifests + controllerManager + ".yaml"); errors.Is(err, os.ErrNotExist) {
				controllers.kill()
				return
			}
			select {
			case <-done:
				t.Error("the guide did not stop the controller manager")
				return
			case <-time.After(100 * time.Millisecond):
			}
		}
	})
	screen = n.shell(t, "exec 2>&1\n"+script.String())
	t.Logf("the guide's commands printed:\n%s", screen)
	return screen
}

// shopObjects returns the UID of each object in the namespace, with its address and any mark of a deletion.
func (n *node) shopObjects(t *testing.T) map[string]string {
	out := n.shell(t, `kubectl -n shop get configmaps,secrets,serviceaccounts,services,endpoints,endpointslices,`+
		`deployments,replicasets,pods,roles,widgets -o 'jsonpath={range .items[*]}{.kind}/{.metadata.name} `+
		`{.metadata.uid}{.spec.clusterIP}{.metadata.deletionTimestamp}{"\n"}{end}'`)
	objects := map[string]string{}
	for line := range strings.Lines(out) {
		name, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		objects[name] = rest
	}
	return objects
}

// shell runs a script on the node, with troupectl, and returns its standard output.
func (n *node) shell(t *testing.T, script string) string {
	t.Helper()
	cmd := n.command(harness.Context(t, 2*limit), "env", "TROUPE_BACKUP_URL="+archiveDir, "ETCDCTL_DIAL_TIMEOUT=1m",
		"ETCDCTL_COMMAND_TIMEOUT=1m", "PATH="+filepath.Dir(os.Getenv(troupectlEnv))+":"+os.Getenv("PATH"),
		"sh", "-euc", "cd\n"+script)
	cmd.WaitDelay = time.Second // a child of a killed shell keeps the output open
	out, err := output(cmd)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return out
}
