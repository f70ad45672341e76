//go:build long

package powercut

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"syscall"
	"testing"

	"troupe/integration/harness"
)

var (
	firstSeed  = flag.Uint64("powercut.seed", 1, "seed of the first cluster; the others count up from it")
	cutsWanted = flag.Int("powercut.cuts", 12, "least number of cuts; 12 is one of each kind")
	fileSystem = flag.String("powercut.fs", "ext4", "ext4 or xfs")
	noFsync    = flag.Bool("powercut.nofsync", false, "run members with --unsafe-no-fsync, which must fail")
)

const (
	// cutsPerCluster is four rounds of all scenes.
	cutsPerCluster = 48
	// outerNamespace is the variable that names the mount namespace in which the tests were started.
	outerNamespace = "TROUPE_POWERCUT_OUTER_NAMESPACE"
)

// TestMain runs the tests again in a mount namespace of their own. Its mounts, and with them the loop devices, go away
// with its last process.
func TestMain(m *testing.M) {
	if os.Getenv(outerNamespace) != "" {
		harness.Main(m)
	}
	runtime.LockOSThread() // Pdeathsig follows the thread
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Env = append(os.Environ(), outerNamespace+"="+mountNamespace())
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	// With Unshareflags, Go also makes all mounts private.
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
	err := cmd.Run()
	switch {
	case errors.Is(err, syscall.EPERM):
		harness.Main(m) // every test skips
	case err != nil:
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func mountNamespace() string {
	name, _ := os.Readlink("/proc/self/ns/mnt") // empty counts as no private namespace
	return name
}

func requireVolumes(t *testing.T) {
	t.Helper()
	if outer, own := os.Getenv(outerNamespace), mountNamespace(); outer == "" || own == "" || outer == own {
		t.Skip("needs the right to make a mount namespace")
	}
	if _, err := os.Stat(loopControl); err != nil {
		t.Skipf("needs loop devices: %v", err)
	}
	if *fileSystem != "ext4" && *fileSystem != "xfs" {
		t.Fatalf("-powercut.fs=%s is neither ext4 nor xfs", *fileSystem)
	}
	if _, err := exec.LookPath("mkfs." + *fileSystem); err != nil {
		t.Skip(err)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestPowerCuts(t *testing.T) {
	requireVolumes(t)
	t.Parallel()
	for i := 0; i*cutsPerCluster < *cutsWanted; i++ {
		seed, cuts := *firstSeed+uint64(i), min(cutsPerCluster, *cutsWanted-i*cutsPerCluster)
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			t.Logf("replay: just powercut fs=%s seed=%d cuts=%d", *fileSystem, seed, cuts)
			newLife(t, seed).run(cuts)
		})
	}
}

// This tests the method: a cut that lost nothing would let any server pass.
func TestPowerCuts_FailWithoutFsync(t *testing.T) {
	requireVolumes(t)
	t.Parallel()
	out := harness.Run(t, harness.Command{Program: "/proc/self/exe", Env: os.Environ(), Args: []string{
		"-test.run=^TestPowerCuts$", "-powercut.nofsync", "-powercut.fs=" + *fileSystem,
		fmt.Sprint("-powercut.seed=", singleMemberEvery),
	}})
	harm := regexp.MustCompile(`acknowledged writes are lost|did not become ready`)
	afterCut := regexp.MustCompile(`failed after cut [1-9]`)
	if out.Code == 0 || !harm.MatchString(out.Stdout) || !afterCut.MatchString(out.Stdout) {
		t.Fatalf("a member with --unsafe-no-fsync must lose data in a cut: %+v", out)
	}
}
