//go:build kubernetes

package troupectl

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"troupe/integration/harness"
	"troupe/integration/internal/apiserver"
)

// controlPlane is an API server that encrypts every value, and a controller manager, both on loopback.
type controlPlane struct {
	// dir stands for /etc/kubernetes.
	dir, programs, managerPort string
	// bash finds kubectl and troupectl.
	bash tool
}

func startControlPlane(t *testing.T, r revertRig) controlPlane {
	c := controlPlane{dir: t.TempDir(), programs: apiserver.Programs(t), managerPort: freePort(t)}
	c.bash = tool{path: "bash", env: r.env}.with("HOME="+c.dir, "KUBECONFIG="+c.dir+"/admin.conf",
		"PATH="+c.dir+":"+c.programs+":"+os.Getenv("PATH"))
	must(t, os.Symlink(r.path, c.dir+"/troupectl"))
	must(t, os.Mkdir(c.dir+"/manifests", 0o700))

	flags, serving := apiserver.Configure(t, c.dir, r.server.URL, "*.*")
	c.startStaticPod(t, "kube-apiserver", flags)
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
