//go:build kubernetes

package platforms

import (
	"fmt"
	"maps"
	"regexp"
	"strings"
	"testing"
)

const (
	backupDir = "/var/lib/archive"
	useBackup = "export TROUPE_BACKUP_URL=" + backupDir + "\n"
)

const mountBackup = `spec:
  containers: [{name: etcd, volumeMounts: [{name: archive, mountPath: ` + backupDir + `}]}]
  volumes: [{name: archive, hostPath: {path: ` + backupDir + `, type: DirectoryOrCreate}}]`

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

// The node keeps its taint, so the namespace's pods are never started.
func testUndoNamespaceDeletion(t *testing.T) {
	n := newNodes(t, 1)[0]
	n.write(t, "/etc/kubernetes/patches/etcd.yaml", []byte(mountBackup))
	apiServer := n.initCluster(t, clusterOptions{etcdFlags: []string{"backup-url=" + backupDir}})
	n.await(t, useBackup+"troupectl backup verify")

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
	n.await(t, useBackup+"troupectl backup log /registry/namespaces/shop --deletions | grep DELETE")

	const controllers = "pgrep -x kube-controller"
	stopped := n.shell(t, controllers)
	guide := append(manual(t, "kubeadm.md", "Set up the shell"), manual(t, "kubeadm.md", "Undo a deleted namespace")...)
	confirmed := strings.ReplaceAll(strings.Join(guide, ""), "troupectl revert ", "troupectl revert --yes ")
	screen := n.shell(t, useBackup+"exec 2>&1\n"+confirmed)
	for _, want := range []string{
		`create +/registry/namespaces/shop\n`, `shop +Active`, `create +/registry/secrets/shop/owned\n`,
	} {
		if !regexp.MustCompile(want).MatchString(screen) {
			t.Errorf("nothing matches %s in\n%s", want, screen)
		}
	}
	if strings.Contains(screen, "shop-2") || strings.Contains(screen, "Terminating") {
		t.Error("the guide selected another namespace, or too late a moment")
	}

	n.await(t, controllers+" | grep -vx "+stopped)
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
	n.etcd.check(t)
	apiServer.check(t)
	t.Logf("%d objects are back with their UIDs, and the controllers manage them", len(before))
}

// awaitGarbageCollector returns once the garbage collector has deleted an object whose owner is a missing Widget.
func (n *node) awaitGarbageCollector(t *testing.T) {
	n.shell(t, `echo '{"apiVersion":"v1","kind":"Secret","metadata":{"name":"orphan","ownerReferences":
  [{"apiVersion":"shop.example.com/v1","kind":"Widget","name":"none","uid":"none"}]}}' | kubectl -n shop create -f-
while test -n "$(kubectl -n shop get secret orphan --ignore-not-found)"; do sleep 1; done`)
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
