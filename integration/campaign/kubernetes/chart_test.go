//go:build kubernetes

package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/s3test"
	"troupe/integration/testpki"
)

// The controllers that need no Node objects.
const chartControllers = `controllerManager:
  extraArgs:
  - {name: controllers, value: "statefulset,disruption,serviceaccount,garbagecollector,pvc-protection"}
  - {name: leader-elect, value: "false"}
`

// The operators' definitions are not at hand, so these accept any fields.
const openDefinition = `{"apiVersion":"apiextensions.k8s.io/v1","kind":"CustomResourceDefinition",
"metadata":{"name":"%[1]s.%[2]s"},"spec":{"group":"%[2]s","scope":"Namespaced","names":{"kind":"%[3]s",
"plural":"%[1]s"},"versions":[{"name":"v1","served":true,"storage":true,
"schema":{"openAPIV3Schema":{"type":"object","x-kubernetes-preserve-unknown-fields":true}}}]}}`

const (
	bridgeBucket = "192.0.2.254:9000"
	backupURL    = "s3://" + s3test.BucketName + "/production?region=us-east-1&endpoint=http://" + bridgeBucket
)

const guideValues = `tls: {certManager: {issuerRef: {name: my-ca}}}
rootPassword: {secret: troupe-root}
backup: {url: %q, credentialsSecret: troupe-s3, encryptTo: [%s]}
restore: {identitySecret: troupe-key}
leaderPriorities: [0, 0, 10]
monitoring: {serviceMonitor: true, alerts: true}
networkPolicy: {enabled: true}
`

// site is a control plane with workers, on which docs/kubernetes.md is followed.
type site struct {
	*workers
	admin *node
	ca    *testpki.CA
	chart string
}

func newSite(t *testing.T) *site {
	nodes := newNodes(t, 6)
	s := &site{admin: nodes[0], ca: testpki.NewCA("my-ca")}
	initCluster(t, nodes[:1], chartControllers)
	run(t, s.admin.kubeadm(t, "init phase control-plane controller-manager"))
	s.admin.startPod(t, controllerManager)
	s.workers = startWorkers(t, newAPI(t, s.admin), nodes[1:])
	var err error
	s.chart, err = filepath.Abs("../../../cmd/packaging/chart/troupe")
	must(t, err)
	for kind, group := range map[string]string{
		"Certificate": "cert-manager.io", "ServiceMonitor": "monitoring.coreos.com",
		"PrometheusRule": "monitoring.coreos.com",
	} {
		s.shell("echo '" + fmt.Sprintf(openDefinition, strings.ToLower(kind)+"s", group, kind) + "' | kubectl create -f-")
	}
	s.shell(`kubectl wait --for condition=Established --timeout 3m crd --all
kubectl label namespace default pod-security.kubernetes.io/enforce=restricted pod-security.kubernetes.io/warn=restricted
kubectl wait --for create --timeout 3m serviceaccount/default`)
	return s
}

// shell runs a script with helm, and with a kubectl whose exec enters the workers' processes.
func (s *site) shell(script string) string {
	s.t.Helper()
	return s.admin.shell(s.t, fmt.Sprintf(`CHART='%s'
helm() { '%s' "$@"; }
kubectl() { if [ "$1" = exec ]; then (pod=$2; shift 3; sh '%s/exec/'$pod "$@"); else command kubectl "$@"; fi; }
%s`, s.chart, os.Getenv(helmEnv), s.dir, script))
}

// follow runs the commands of a section of the guide, after some assignments.
func (s *site) follow(heading, variables string) {
	s.t.Helper()
	page, err := os.ReadFile("../../../docs/kubernetes.md")
	must(s.t, err)
	_, section, _ := strings.Cut(string(page), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	block := regexp.MustCompile("(?s)```sh\n(.*?)```").FindStringSubmatch(section)
	if block == nil {
		s.t.Fatalf("the guide has no commands under %q", heading)
	}
	begin := time.Now()
	s.shell(variables + "\n" + block[1])
	s.t.Logf("%s: %.0f s", heading, time.Since(begin).Seconds())
}

func (s *site) refuses(command, want string) {
	s.t.Helper()
	if out := s.shell("! " + command + " 2>&1"); !strings.Contains(out, want) {
		s.t.Fatalf("%s: got %s, want %q", command, out, want)
	}
}

// wantVoters requires a cluster of exactly the first pods, and returns the IDs by name.
func (s *site) wantVoters(count int) map[string]string {
	s.t.Helper()
	list, ids := s.shell("kubectl exec troupe-0 -- troupectl member list"), map[string]string{}
	for _, m := range regexp.MustCompile(`(?m)^(\w+), started, (troupe-\d), .*, false$`).FindAllStringSubmatch(list, -1) {
		ids[m[2]] = m[1]
	}
	if len(ids) != count || strings.Count(list, "\n") != count-1 || ids[fmt.Sprint("troupe-", count-1)] == "" {
		s.t.Fatalf("want %d voters, got\n%s", count, list)
	}
	return ids
}

// provide creates what the guide takes for granted: a bucket, the values, and cert-manager's Secret.
func (s *site) provide() {
	t := s.t
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", bridgeBucket)
	must(t, err)
	bucket := &http.Server{Handler: s3test.NewFake(t), ReadHeaderTimeout: limit}
	go func() { _ = bucket.Serve(listener) }()
	t.Cleanup(func() { _ = bucket.Close() })
	key, err := age.GenerateX25519Identity()
	must(t, err)
	s.admin.write(t, "/values.yaml", fmt.Appendf(nil, guideValues, backupURL, key.Recipient()))
	s.admin.write(t, "/identity", []byte(key.String()))

	var certificate struct {
		Spec struct {
			SecretName string
			DNSNames   []string
		}
	}
	must(t, json.Unmarshal([]byte(s.shell(`helm template troupe "$CHART" -f values.yaml -s templates/certificate.yaml |
kubectl create --dry-run=server -o json -f-`)), &certificate))
	leaf := s.ca.Issue(testpki.Spec{Hosts: certificate.Spec.DNSNames})
	s.admin.write(t, "/tls/tls.crt", leaf.CertPEM())
	s.admin.write(t, "/tls/tls.key", leaf.KeyPEM())
	must(t, testpki.Files{CA: s.admin.root + "/tls/ca.crt"}.SetTrusted(s.ca))
	s.shell("cp " + s3test.CredentialsFile(t) + " s3-credentials\n" +
		"kubectl create secret generic " + certificate.Spec.SecretName + " --from-file tls")
}

// checkVariants has the API server judge the objects of other values. For a StatefulSet, Pod Security only warns.
func (s *site) checkVariants() {
	s.refuses("kubectl run open --image none --dry-run=server", "violates PodSecurity")
	s.refuses("kubectl create deployment open --image none --dry-run=server --warnings-as-errors", "violate PodSecurity")
	s.shell(`for values in troupe/values testdata/everything testdata/secrets; do
  helm template troupe "$CHART" -f "$CHART/../$values.yaml" >objects.yaml
  kubectl create --dry-run=server --validate=strict --warnings-as-errors -f objects.yaml
done`)
}

func TestChart(t *testing.T) {
	s := newSite(t)
	s.provide()
	s.checkVariants()
	denials := s.startWithoutPassword()
	s.follow("Install", "")
	first := s.wantVoters(3)
	load := s.startWriter()
	s.awaitLeader("troupe-2")
	s.refuses(`helm upgrade troupe "$CHART" --reset-values`, "TLS cannot be turned on or off")

	s.follow("Grow", "")
	s.wantVoters(5)
	load.check(t)

	s.replaceOnADeadNode()
	if ids := s.wantVoters(5); ids["troupe-1"] == first["troupe-1"] || ids["troupe-0"] != first["troupe-0"] {
		t.Fatalf("the members were %v, and are %v", first, ids)
	}
	load.check(t)

	s.refuses(`helm upgrade troupe "$CHART" --reuse-values --set size=2`, "troupe-2, which is still a member")
	s.follow("Shrink", "")
	s.wantVoters(3)
	load.check(t)

	s.replaceCorrupt(load)
	load.check(t)

	load.stop()
	s.continueFromASurvivor(load)
	s.loseEverythingAndRestore(load)
	s.goBack(load)
	if denials.Load() == 0 {
		t.Error("the client without a password never reached the cluster")
	}
}

func (s *site) awaitLeader(pod string) {
	eventually(s.t, pod+" leads", func() error {
		out := s.shell("kubectl exec " + pod + " -- troupectl status")
		if !regexp.MustCompile(`\bleader\b`).MatchString(out) {
			return fmt.Errorf("its status is %s", out)
		}
		return nil
	})
}

// replaceOnADeadNode replaces troupe-1, whose kubelet confirms nothing.
func (s *site) replaceOnADeadNode() {
	pod, err := get[stored](s.t.Context(), s.api, "pods/troupe-1")
	must(s.t, err)
	s.locked(func() { s.dead = pod.Metadata.UID })
	s.awaitReady(4)
	s.follow("Replace a volume", "FORCE=--force")
	s.awaitReady(5)
}

// replaceCorrupt raises CORRUPT for troupe-1, which makes all pods unready, and replaces it.
func (s *site) replaceCorrupt(load *writer) {
	id, err := strconv.ParseUint(s.wantVoters(3)["troupe-1"], 16, 64)
	must(s.t, err)
	must(s.t, s.throughService(load.password, func(ctx context.Context, c *clientv3.Client) error {
		_, err := pb.NewMaintenanceClient(c.ActiveConnection()).Alarm(ctx,
			&pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: id, Alarm: pb.AlarmType_CORRUPT})
		return err
	}))
	s.shell("kubectl wait --timeout 3m --for condition=Ready=false pods --all")
	s.follow("Replace a volume", "FORCE=")
	s.follow("Clear a CORRUPT alarm", "")
	if s.wantVoters(3)["troupe-1"] == strconv.FormatUint(id, 16) {
		s.t.Fatal("the corrupt member is still there")
	}
}

func (s *site) continueFromASurvivor(load *writer) {
	before := s.wantVoters(3)
	s.shell("kubectl exec troupe-1 -- troupectl get any") // it now has every write
	s.shell("kubectl delete pvc data-troupe-0 data-troupe-2 --wait=false; kubectl delete pods troupe-0 troupe-2\n" +
		"until kubectl get pods troupe-0 troupe-2; do sleep 1; done")
	s.follow("Continue from a survivor", "SURVIVOR=troupe-1")
	s.shell(`until [ "$(kubectl exec troupe-1 -- troupectl member list | grep -c ', started,.*false$')" = 3 ]; do
  sleep 2
done`)
	s.awaitReady(3)
	if after := s.wantVoters(3); after["troupe-1"] != before["troupe-1"] || after["troupe-0"] == before["troupe-0"] {
		s.t.Fatalf("the members were %v, and are %v", before, after)
	}
	load.verify(s.t)
}

func (s *site) loseEverythingAndRestore(load *writer) {
	t := s.t
	last := load.mark(t, "last")
	s.awaitBackup("last")
	s.shell("kubectl create secret generic troupe-key --from-file identity")
	s.shell(`kubectl delete pvc --all --wait=false; kubectl delete pods --all`)
	eventually(t, "an empty pod logs the restore command", func() error {
		if !strings.Contains(s.log(0)+s.log(1)+s.log(2), "troupectl backup restore") {
			return errors.New("none has")
		}
		return nil
	})
	s.locked(func() {
		if len(s.ready) > 0 {
			t.Fatalf("empty pods are ready: %v", s.ready)
		}
	})
	s.shell(`helm upgrade troupe "$CHART" --reuse-values --set updateStrategy=RollingUpdate`) // no obstacle to a restore
	s.follow("Restore", "")
	s.wantVoters(3)
	load.verify(t)
	restored := load.mark(t, "restored")
	if restored.ClusterId == last.ClusterId || restored.Revision < last.Revision+1e9 {
		t.Fatalf("the lost cluster was %v, and the restored one is %v", last, restored)
	}
}

func (s *site) goBack(load *writer) {
	s.awaitBackup("restored") // the new series has a base
	kept := load.mark(s.t, "kept")
	load.mark(s.t, "undone")
	s.awaitBackup("undone")
	s.follow("Check the backup", "URL='"+backupURL+"'")
	s.follow("Go back in time", fmt.Sprint("MOMENT=", kept.Revision))
	s.wantVoters(3)
	load.verify(s.t)
	if got := s.shell(`for key in kept undone; do kubectl exec troupe-1 -- troupectl get $key; done`); got != "kept\nset" {
		s.t.Fatalf("the cluster has %q", got)
	}
}

func (s *site) awaitBackup(key string) {
	s.shell(`until troupectl backup export ` + key + ` --exact --url '` + backupURL + `' \
  --credentials-file s3-credentials --identity-file identity; do sleep 1; done`)
}
