//go:build long

package powercut

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"testing"

	"troupe/integration/harness"
	"troupe/integration/internal/history"
)

var (
	firstSeed  = flag.Uint64("powercut.seed", 1, "seed of the first cluster; the others count up from it")
	cutsWanted = flag.Int("powercut.cuts", 12, "least number of cuts; 12 is one of each kind")
	fileSystem = flag.String("powercut.fs", "ext4", "ext4 or xfs")
	noFsync    = flag.Bool("powercut.nofsync", false, "run members with --unsafe-no-fsync, which must fail")
)

// cutsPerCluster is four rounds of all scenes.
const cutsPerCluster = 48

// The loop devices go away with the mounts.
func TestMain(m *testing.M) {
	harness.IsolateMounts()
	harness.Main(m)
}

func requireVolumes(t *testing.T) {
	t.Helper()
	harness.RequireIsolatedMounts(t)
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
			t.Logf("replay: just campaign powercut fs=%s seed=%d cuts=%d", *fileSystem, seed, cuts)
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
	harm := regexp.MustCompile(string(history.Durability) + ": |did not become ready")
	afterCut := regexp.MustCompile(`failed after cut [1-9]`)
	if out.Code == 0 || !harm.MatchString(out.Stdout) || !afterCut.MatchString(out.Stdout) {
		t.Fatalf("a member with --unsafe-no-fsync must lose data in a cut: %+v", out)
	}
}
