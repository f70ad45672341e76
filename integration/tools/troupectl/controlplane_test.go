//go:build kubernetes

package troupectl

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"troupe/integration/harness"
	"troupe/integration/testpki"
)

const kubernetesVersion = "1.34.3"

const encryptEverything = `apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: ["*.*"]
  providers: [{aesgcm: {keys: [{name: test, secret: MDEyMzQ1Njc4OWFiY2RlZg==}]}}]`

const kubeconfig = `apiVersion: v1
kind: Config
current-context: test
contexts: [{name: test, context: {cluster: test, user: test}}]
clusters: [{name: test, cluster: {server: "https://127.0.0.1:%s", certificate-authority: ca.crt}}]
users: [{name: test, user: {token: admin}}]`

// kubernetesPrograms returns a directory with Kubernetes' programs, which micromamba installs into the user's cache.
func kubernetesPrograms(t *testing.T) string {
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

// controlPlane is an API server that encrypts every value, and a controller manager, both on loopback.
type controlPlane struct {
	// dir stands for /etc/kubernetes.
	dir, programs, managerPort string
	// bash finds kubectl and troupectl.
	bash tool
}

func startControlPlane(t *testing.T, r revertRig) controlPlane {
	c := controlPlane{dir: t.TempDir(), programs: kubernetesPrograms(t), managerPort: freePort(t)}
	c.bash = tool{path: "bash", env: r.env}.with("HOME="+c.dir, "KUBECONFIG="+c.dir+"/admin.conf",
		"PATH="+c.dir+":"+c.programs+":"+os.Getenv("PATH"))
	port := freePort(t)
	ca := testpki.NewCA("kubernetes")
	files, err := ca.Issue(testpki.Local("kube-apiserver")).Write(c.dir, ca)
	must(t, err)
	must(t, os.Symlink(r.path, c.dir+"/troupectl"))
	must(t, os.Mkdir(c.dir+"/manifests", 0o700))
	must(t, os.WriteFile(c.dir+"/encryption.yaml", []byte(encryptEverything), 0o600))
	must(t, os.WriteFile(c.dir+"/tokens.csv", []byte("admin,admin,1,system:masters"), 0o600))
	must(t, os.WriteFile(c.dir+"/admin.conf", fmt.Appendf(nil, kubeconfig, port), 0o600))

	serving := []string{"--bind-address=127.0.0.1", "--tls-cert-file=" + files.Cert, "--tls-private-key-file=" + files.Key}
	c.startStaticPod(t, "kube-apiserver", append(serving, "--secure-port="+port, "--etcd-servers="+r.server.URL,
		"--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.96.0.0/24",
		"--encryption-provider-config=encryption.yaml", "--token-auth-file=tokens.csv", "--service-account-issuer=test",
		"--service-account-key-file="+files.Cert, "--service-account-signing-key-file="+files.Key))
	c.bash.awaitOutput(t, "ok", "-c", "kubectl get --raw /readyz")
	c.startStaticPod(t, "kube-controller-manager", append(serving, "--secure-port="+c.managerPort,
		"--kubeconfig=admin.conf", "--leader-elect=false",
		"--controllers=namespace,garbagecollector,serviceaccount,deployment,replicaset"))
	return c
}

// startStaticPod runs a program whenever its manifest exists, as a kubelet does.
func (c controlPlane) startStaticPod(t *testing.T, program string, args []string) {
	manifest := c.dir + "/manifests/" + program + ".yaml"
	must(t, os.WriteFile(manifest, nil, 0o600))
	var log transcript
	var kubelet sync.WaitGroup
	kubelet.Go(func() {
		for awaitFile(t.Context(), manifest, true) {
			cmd := exec.Command(filepath.Join(c.programs, program), args...)
			cmd.Dir = c.dir
			cmd.Env = c.bash.env
			cmd.Stderr = &log
			if err := cmd.Start(); err != nil {
				t.Error(err)
				return
			}
			awaitFile(t.Context(), manifest, false)
			_ = cmd.Process.Kill() // it may have exited
			_ = cmd.Wait()
		}
	})
	t.Cleanup(func() {
		kubelet.Wait()
		if text := log.String(); t.Failed() {
			t.Logf("%s: %s", program, text[max(0, len(text)-3000):])
		}
	})
}

// awaitFile waits until a file exists or is gone, and reports whether that came before the end of ctx.
func awaitFile(ctx context.Context, path string, exists bool) bool {
	for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		if _, err := os.Stat(path); (err == nil) == exists {
			return true
		}
	}
	return false
}

func freePort(t *testing.T) string {
	_, port, err := net.SplitHostPort(harness.FreeAddress(t))
	must(t, err)
	return port
}
