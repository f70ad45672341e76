//go:build kubernetes

package platforms

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"sigs.k8s.io/yaml"

	"troupe/cmd/s3test"
	"troupe/integration/harness"
	"troupe/integration/testpki"
)

// exposeService makes a copy of the chart's client Service with a node port, and prints its address. The copy is there
// before the first install and outlives each uninstall.
const exposeService = `{
  printf 'apiVersion: v1\nkind: Service\nmetadata:\n  name: outside\n'
  helm template troupe "$CHART" --is-upgrade -s templates/services.yaml | sed '1,/name: troupe-client$/d'
  echo '  type: NodePort'
} | kubectl create -f- -o 'jsonpath={.spec.ports[0].nodePort}' >port
kubectl get nodes -l node-role.kubernetes.io/control-plane \
  -o 'jsonpath={.items[0].status.addresses[?(@.type=="InternalIP")].address}'
echo ":$(<port)"`

const createBackupClaim = `echo '{"apiVersion":"v1","kind":"PersistentVolumeClaim","metadata":{"name":"backups"},
"spec":{"accessModes":["ReadWriteOnce"],"resources":{"requests":{"storage":"1Gi"}}}}' | kubectl create -f-`

// smallRequests let the pods of all tests fit on two cores.
const smallRequests = "resources: {requests: {cpu: 75m, memory: 128Mi}, limits: {memory: 256Mi}}\n"

// The clients log in all the time, which at the default cost would take more CPU than the pods request.
const secureValues = smallRequests + `rootPassword: {secret: troupe-root}
extraArgs: [--bcrypt-cost=4]
leaderPriorities: [0, 0, 10]
networkPolicy: {enabled: true, clients: [{ipBlock: {cidr: 0.0.0.0/0}}]}
`

// site is a namespace in which docs/kubernetes.md is followed, and the directory of its operator.
type site struct {
	*cluster
	t              *testing.T
	namespace, dir string
	// service is the address at which the test reaches the ready members.
	service string
	// ca is nil without TLS.
	ca *testpki.CA
}

func (c *cluster) newSite(t *testing.T, namespace string) *site {
	if !c.ours() {
		namespace = "troupe-" + namespace + "-" + strings.ToLower(rand.Text()[:5])
	}
	s := &site{cluster: c, t: t, namespace: namespace, dir: t.TempDir()}
	// This fails for a file that is missing or has no context, where kubectl would otherwise try a default server.
	s.write("kubeconfig", run(t, s.command(t.Context(), `kubectl config view --minify --flatten --kubeconfig "$0"`,
		c.kubeconfig)))
	s.shell("kubectl config set-context --current --namespace $NAMESPACE; kubectl create namespace $NAMESPACE")
	t.Cleanup(s.close)
	s.shell(`kubectl label namespace $NAMESPACE pod-security.kubernetes.io/{enforce,warn}=restricted
kubectl wait --for create --timeout 3m serviceaccount/default`)
	s.service = s.shell(exposeService)
	s.write("values.yaml", smallRequests+"openToAllPods: true\n")
	s.shell("cp " + s3test.CredentialsFile(s.t) + " s3-credentials")
	return s
}

func (s *site) close() {
	ctx, cancel := context.WithTimeout(context.Background(), limit+*pauseTime)
	defer cancel()
	kills, err := output(s.command(ctx, "kubectl get events --field-selector reason=Killing"))
	if err != nil || strings.Contains(kills, "probe") {
		s.t.Errorf("no probe may make the kubelet kill a member: %v\n%s", err, kills)
	}
	if s.t.Failed() {
		state, _ := output(s.command(ctx, `kubectl get pods,pvc; kubectl get events | tail
kubectl logs --prefix --tail 12 --ignore-errors -l app.kubernetes.io/instance=troupe | cut -c 1-500`))
		s.t.Logf("KUBECONFIG=%s/kubeconfig shows:\n%s", s.dir, state)
		time.Sleep(*pauseTime)
	}
	run(s.t, s.command(ctx, releaseFirstPod+" || true; kubectl delete namespace $NAMESPACE --wait=false"))
}

// command prepares a script that knows no kubeconfig but the site's.
func (s *site) command(ctx context.Context, script ...string) *exec.Cmd {
	cmd := command(ctx, append([]string{"bash", "-euc"}, script...)...)
	cmd.Dir = s.dir
	cmd.Env = []string{"PATH=" + s.path, "HOME=" + s.dir, "TMPDIR=" + s.dir, "KUBECONFIG=" + s.dir + "/kubeconfig",
		"NAMESPACE=" + s.namespace, "CHART=" + inRepository("cmd/packaging/chart/troupe")}
	return cmd
}

func (s *site) shell(script string) string {
	s.t.Helper()
	return run(s.t, s.command(harness.Context(s.t, 2*limit), script))
}

func (s *site) write(name, text string) {
	must(s.t, os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600))
}

// follow runs the commands of a section of the guide, after some assignments.
func (s *site) follow(heading, variables string) string {
	s.t.Helper()
	began := time.Now()
	block := strings.ReplaceAll(manual(s.t, "kubernetes.md", heading)[0], "/default/", "/"+s.namespace+"/")
	out := s.shell(variables + "\n" + block)
	s.t.Logf("%s: %.0f s", heading, time.Since(began).Seconds())
	return out
}

func (s *site) refuses(command, want string) {
	s.t.Helper()
	contains(s.t, s.shell("! "+command+" 2>&1"), want)
}

func (s *site) awaitReady(count int) {
	s.t.Helper()
	s.shell(fmt.Sprintf(`kubectl wait --timeout 3m --for 'jsonpath={.status.readyReplicas}=%[1]d' statefulset/troupe
kubectl wait --timeout 3m --for 'jsonpath={.status.currentHealthy}=%[1]d' pdb/troupe`, count))
}

// wantVoters requires a cluster of exactly the first pods, and returns the IDs by name.
func (s *site) wantVoters(count int) map[string]string {
	s.t.Helper()
	list := s.shell("kubectl exec troupe-0 -- troupectl member list")
	ids := map[string]string{}
	for _, m := range regexp.MustCompile(`(?m)^(\w+), started, (troupe-\d), .*, false$`).FindAllStringSubmatch(list, -1) {
		ids[m[2]] = m[1]
	}
	if len(ids) != count || strings.Count(list, "\n") != count-1 || ids[fmt.Sprint("troupe-", count-1)] == "" {
		s.t.Fatalf("want %d voters, got\n%s", count, list)
	}
	return ids
}

// secure writes values with TLS, a password and more, and creates the Secret that cert-manager would.
func (s *site) secure(more string) {
	if s.ours() {
		more += "tls: {certManager: {issuerRef: {name: my-ca}}}\nmonitoring: {serviceMonitor: true, alerts: true}\n"
	} else { // it may lack the operators' definitions
		more += "tls: {secret: troupe-tls}\n"
	}
	s.write("values.yaml", secureValues+more)
	var certificate struct {
		Spec struct {
			SecretName string
			DNSNames   []string
		}
	}
	must(s.t, yaml.Unmarshal([]byte(s.shell(
		`helm template troupe "$CHART" --set tls.certManager.issuerRef.name=a -s templates/certificate.yaml`)), &certificate))
	s.ca = testpki.NewCA("my-ca")
	leaf := s.ca.Issue(testpki.Spec{Hosts: certificate.Spec.DNSNames})
	s.write("tls.crt", string(leaf.CertPEM()))
	s.write("tls.key", string(leaf.KeyPEM()))
	must(s.t, testpki.Files{CA: s.dir + "/ca.crt"}.SetTrusted(s.ca))
	s.shell("kubectl create secret generic " + certificate.Spec.SecretName + " --from-file={tls.crt,tls.key,ca.crt}")
}

// encryptedBackup provides a new bucket and a key, and returns their values. A contributor's cluster cannot reach the
// test's bucket, and gets a claim.
func (s *site) encryptedBackup() (values string) {
	place := "claim: backups"
	if s.ours() {
		listener, err := new(net.ListenConfig).Listen(s.t.Context(), "tcp", bridgeAddress+":0")
		must(s.t, err)
		bucket := &http.Server{Handler: s3test.NewFake(s.t), ReadHeaderTimeout: limit}
		go func() { _ = bucket.Serve(listener) }()
		s.t.Cleanup(func() { _ = bucket.Close() })
		place = fmt.Sprintf(`credentialsSecret: troupe-s3, url: "s3://%s/production?region=us-east-1&endpoint=http://%s"`,
			s3test.BucketName, listener.Addr())
	} else {
		s.shell(createBackupClaim)
	}
	key, err := age.GenerateX25519Identity()
	must(s.t, err)
	s.write("identity", key.String())
	return fmt.Sprintf("backup: {%s, encryptTo: [%s]}\nrestore: {identitySecret: troupe-key}\n", place, key.Recipient())
}
