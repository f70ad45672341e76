//go:build kubernetes

package platforms

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
	"testing"
)

var (
	releaseDir = flag.String("platforms.release", "", "use the packages in this directory instead of building them")
	kubeconfig = flag.String("platforms.kubeconfig", "", "test the chart on this cluster, and start no machine")
	etcdMinor  = flag.String("platforms.etcd", "3.5", "the etcd that kubeadm moves from: 3.5 or 3.6")
	pauseTime  = flag.Duration("platforms.pause", 0, "how long to keep the machines of a failed test")
)

// workEnv gives the isolated copy of the test its directory, whose name is also that of its cgroups.
const workEnv = "TROUPE_PLATFORMS_WORK"

// bridgeAddress is the test's own address, and the machines' router.
const bridgeAddress = "192.0.2.254"

func workDir() string       { return os.Getenv(workEnv) }
func baseDir() string       { return workDir() + "/base" }
func kubernetesDir() string { return workDir() + "/kubernetes" }
func sharedDir() string     { return workDir() + "/shared" }
func isolated() bool        { return workDir() != "" && os.Getppid() == 1 }

// inRepository resolves a path that is relative to the repository's root.
func inRepository(path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	dir, _ := os.Getwd() // without it the result is relative
	return filepath.Join(dir, "../../..", path)
}

func script(name string) string {
	return inRepository("integration/campaign/platforms/scripts/" + name)
}

func TestMain(m *testing.M) {
	flag.Parse()
	if isolated() || *kubeconfig != "" {
		os.Exit(m.Run())
	}
	if err := runIsolated(); err != nil {
		fmt.Fprintln(os.Stderr, "platforms:", err)
		os.Exit(1)
	}
}

// isolate runs in the new namespaces before the test does. Its /run keeps the names of network namespaces off the host.
// The shell stays as PID 1 and reaps orphans: a machine cannot end while one of its processes is a zombie.
const isolate = `mount -t tmpfs tmpfs /run
ip link set lo up
ip link add lan address 02:00:00:00:00:01 up type bridge
ip address add ` + bridgeAddress + `/24 dev lan
echo 1 >/proc/sys/net/ipv4/ip_forward
"$0" "$@" & wait $!`

func runIsolated() (err error) {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP,
		syscall.SIGQUIT, syscall.SIGPIPE)
	defer stop()
	wanted, err := needsOf(flag.Lookup("test.run").Value.String())
	if err != nil {
		return err
	}
	if err := checkHost(); err != nil {
		return fmt.Errorf("no machine can run here: %w\nrun=Chart kubeconfig=FILE needs only a cluster", err)
	}
	work, err := os.MkdirTemp("", "troupe-platforms-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(work)) }()
	if err := os.Setenv(workEnv, work); err != nil {
		return err
	}
	groups, err := makeCgroups("")
	defer func() { err = errors.Join(err, groups.remove()) }()
	if err != nil {
		return fmt.Errorf("no machine can run here: %w", err)
	}
	if err := groups.weigh(4); err != nil { // doc.go has the reason
		return err
	}
	if err := prepare(ctx, wanted); err != nil {
		return err
	}
	cmd := contained(ctx, slices.Concat([]string{"--net", "sh", "-ec", isolate}, os.Args)...)
	cmd.Env = []string{workEnv + "=" + work, "TMPDIR=" + work,
		"PATH=" + sharedDir() + "/bin:" + kubernetesDir() + "/opt/kubernetes/bin:" + os.Getenv("PATH")}
	return runAloud(cmd)
}

// contained prepares a command whose mounts and processes end with it, and with this process.
func contained(ctx context.Context, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, "setpriv", slices.Concat([]string{"--pdeathsig=KILL",
		"unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"}, args)...)
}

func checkHost() error {
	if runtime.GOOS != "linux" || runtime.GOARCH != "amd64" {
		return errors.New("this is not Linux on amd64")
	}
	if os.Geteuid() != 0 {
		return errors.New("mounts and cgroups need root")
	}
	if _, err := os.Stat("/sys/fs/cgroup/memory/tasks"); err != nil {
		return errors.New("the host lacks cgroup v1; use a virtual machine with systemd.unified_cgroup_hierarchy=0")
	}
	err := lookPaths("unshare", "nsenter", "setpriv", "pivot_root", "ip", "openssl", "git", "tar", "dpkg-deb")
	if err != nil {
		return err
	}
	_, err = output(contained(context.Background(), "--net", "--cgroup", "ip", "link", "add", "type", "bridge"))
	if err != nil {
		return fmt.Errorf("namespaces or bridges are not allowed: %w", err)
	}
	return nil
}

func lookPaths(programs ...string) (missing error) {
	for _, program := range programs {
		_, err := exec.LookPath(program)
		missing = errors.Join(missing, err)
	}
	return missing
}
