// Package apiserver installs and configures a real kube-apiserver on loopback, for tests.
package apiserver

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"troupe/integration/harness"
	"troupe/integration/testpki"
)

const kubernetesVersion = "1.34.3"

const encryption = `apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: [%q]
  providers: [{aesgcm: {keys: [{name: test, secret: MDEyMzQ1Njc4OWFiY2RlZg==}]}}]`

const kubeconfig = `apiVersion: v1
kind: Config
current-context: test
contexts: [{name: test, context: {cluster: test, user: test}}]
clusters: [{name: test, cluster: {server: "https://127.0.0.1:%s", certificate-authority: ca.crt}}]
users: [{name: test, user: {token: admin}}]`

// Programs returns a directory with Kubernetes' programs, which micromamba installs into the user's cache.
func Programs(t *testing.T) string {
	cache, err := os.UserCacheDir()
	must(t, err)
	dir := filepath.Join(cache, "troupe-kubernetes-"+kubernetesVersion)
	if _, err := os.Stat(dir + "/bin/kube-apiserver"); err == nil {
		return dir + "/bin"
	}
	if _, err := exec.LookPath("micromamba"); err != nil {
		t.Skip("needs micromamba")
	}
	out, err := exec.CommandContext(t.Context(), "micromamba", "create", "-q", "-y", "-p", dir, "--override-channels",
		"-c", "conda-forge", "kubernetes-server="+kubernetesVersion, "kubernetes-client="+kubernetesVersion).CombinedOutput()
	if err != nil {
		t.Fatalf("installing Kubernetes: %v\n%s", err, out)
	}
	return dir + "/bin"
}

// Configure writes an API server's files into dir, where it must run, and the kubeconfig admin.conf. The server
// encrypts the resources that match a pattern. Of its flags, those in serving also suit a controller manager.
func Configure(t *testing.T, dir, etcdURL, encrypted string) (flags, serving []string) {
	_, port, err := net.SplitHostPort(harness.FreeAddress(t))
	must(t, err)
	ca := testpki.NewCA("kubernetes")
	files, err := ca.Issue(testpki.Local("kube-apiserver")).Write(dir, ca)
	must(t, err)
	must(t, os.WriteFile(dir+"/encryption.yaml", fmt.Appendf(nil, encryption, encrypted), 0o600))
	must(t, os.WriteFile(dir+"/tokens.csv", []byte("admin,admin,1,system:masters"), 0o600))
	must(t, os.WriteFile(dir+"/admin.conf", fmt.Appendf(nil, kubeconfig, port), 0o600))

	serving = []string{"--bind-address=127.0.0.1", "--tls-cert-file=" + files.Cert, "--tls-private-key-file=" + files.Key}
	flags = append(serving, "--secure-port="+port, "--etcd-servers="+etcdURL,
		"--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.96.0.0/24",
		"--encryption-provider-config=encryption.yaml", "--token-auth-file=tokens.csv", "--service-account-issuer=test",
		"--service-account-key-file="+files.Cert, "--service-account-signing-key-file="+files.Key)
	return flags, serving
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
