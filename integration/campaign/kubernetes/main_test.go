//go:build kubernetes

package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"troupe/cmd/charttest"
	"troupe/integration/harness"
)

// isolatedEnv is set in the copy of the test that runs inside the namespaces.
const isolatedEnv = "TROUPE_KUBERNETES_ISOLATED"

// troupectlEnv gives that copy the path of troupectl, which it cannot build.
const troupectlEnv = "TROUPE_KUBERNETES_TROUPECTL"

// helmEnv gives it the path of helm, and imageEnv a directory with only troupe and troupectl.
const (
	helmEnv  = "TROUPE_KUBERNETES_HELM"
	imageEnv = "TROUPE_KUBERNETES_IMAGE"
)

// etcd35Env gives it the path of etcd 3.5.
const etcd35Env = "TROUPE_KUBERNETES_ETCD35"

func TestMain(m *testing.M) {
	if os.Getenv(isolatedEnv) != "" && os.Getpid() == 1 {
		os.Exit(m.Run())
	}
	if err := runIsolated(); err != nil {
		fmt.Fprintln(os.Stderr, "kubernetes:", err)
		os.Exit(1)
	}
}

// runIsolated prepares the programs while there is still a network, then runs the test again in new namespaces. When
// that copy exits, the kernel kills everything it started.
func runIsolated() error {
	if err := os.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin:/sbin"); err != nil {
		return err
	}
	if err := lookPaths("unshare", "nsenter", "ip", "curl", "openssl"); err != nil {
		return err
	}
	if err := findKubernetes(); err != nil {
		return err
	}
	troupe, err := harness.BinaryPath(harness.Troupe)
	if err != nil {
		return err
	}
	troupectl, err := harness.BuildTroupeCtl()
	if err != nil {
		return err
	}
	etcd35, err := harness.BinaryPath(harness.Etcd35)
	if err != nil {
		return err
	}
	helm, err := charttest.Helm(context.Background())
	if err != nil {
		return err
	}
	image, err := os.MkdirTemp("", "troupe-image-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(image) }()
	if err := errors.Join(os.Symlink(troupe, image+"/troupe"), os.Symlink(troupectl, image+"/troupectl")); err != nil {
		return err
	}
	isolation := []string{"--map-root-user", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"}
	cmd := exec.Command("unshare", slices.Concat(isolation, os.Args)...)
	cmd.Env = []string{
		isolatedEnv + "=1", "TROUPE_TEST_BINARY=" + troupe, "PATH=" + os.Getenv("PATH"), "TMPDIR=" + os.TempDir(),
		troupectlEnv + "=" + troupectl, helmEnv + "=" + helm, imageEnv + "=" + image, etcd35Env + "=" + etcd35,
	}
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd.Run()
}

func findKubernetes() error {
	programs := []string{"kubeadm", "kube-apiserver", "kube-controller-manager", "kubectl"}
	if lookPaths(programs...) == nil {
		return nil
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return err
	}
	dir := filepath.Join(cache, "troupe-kubernetes")
	if err := os.Setenv("PATH", dir+"/bin:"+os.Getenv("PATH")); err != nil {
		return err
	}
	if lookPaths(programs...) == nil {
		return nil
	}
	fmt.Println("installing Kubernetes into", dir)
	out, err := exec.Command("micromamba", "create", "-q", "-y", "-p", dir,
		"--override-channels", "-c", "conda-forge", "kubernetes-server", "kubernetes-client").CombinedOutput()
	if err != nil {
		return fmt.Errorf("%v are not all on PATH, and installing them failed: %w\n%s", programs, err, out)
	}
	return lookPaths(programs...)
}

func lookPaths(programs ...string) error {
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			return err
		}
	}
	return nil
}
