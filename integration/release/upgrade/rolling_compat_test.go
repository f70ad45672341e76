//go:build compat

package upgrade

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

const (
	// lastRelease is the commit that a rolling upgrade starts from.
	lastRelease = "21d48df"
	// baselineVariable names the program that harness.Baseline runs.
	baselineVariable = "TROUPE_BASELINE_BINARY"
)

// buildRelease returns the daemon of lastRelease. It is built from the repository's history once, and then cached.
func buildRelease(t *testing.T) string {
	cache, err := os.UserCacheDir()
	must(t, err)
	cache = filepath.Join(cache, "troupe-integration")
	binary := filepath.Join(cache, "release-"+lastRelease)
	if _, err := os.Stat(binary); err == nil {
		return binary
	}
	root, err := harness.ModuleRoot()
	must(t, err)
	if err := exec.Command("git", "-C", root, "cat-file", "-e", lastRelease+"^{commit}").Run(); err != nil {
		t.Skipf("needs git and a clone with the commit %s, or its daemon in %s: %v", lastRelease, baselineVariable, err)
	}
	must(t, os.MkdirAll(cache, 0o755))
	work, err := os.MkdirTemp(cache, "build-") // on the same file system, for the rename
	must(t, err)
	defer func() { must(t, os.RemoveAll(work)) }()
	for _, words := range [][]string{
		{"git", "-C", root, "archive", "-o", filepath.Join(work, "source.tar"), lastRelease, "--", ".", ":!integration"},
		{"tar", "-xf", "source.tar"},
		{"go", "build", "-pgo=off", "-buildvcs=false", "-ldflags=-w", "-o", "troupe", "./cmd/troupe"},
	} {
		command := exec.Command(words[0], words[1:]...)
		command.Dir = work
		if out, err := command.CombinedOutput(); err != nil {
			t.Fatalf("%q: %v\n%s", words, err, out)
		}
	}
	must(t, os.Rename(filepath.Join(work, "troupe"), binary))
	return binary
}

// CI runs this test early, so that the upgrade finds the release in the cache.
func TestLastRelease_Builds(t *testing.T) {
	if os.Getenv(baselineVariable) == "" {
		buildRelease(t)
	}
}

// Whenever a member is wiped, the other two run the same version. So the leader's version is known, whoever leads.
func TestRollingUpgrade_HealsAndArchivesAcrossVersions(t *testing.T) {
	if os.Getenv(baselineVariable) == "" {
		t.Setenv(baselineVariable, buildRelease(t))
	}
	_, err := harness.BinaryPath(harness.Troupe) // or it would be built while a member is down
	must(t, err)
	c := &continuous{root: t.TempDir(), program: harness.TroupeCtlPath(t)}
	c.Cluster = clustertest.Start(t, clustertest.Options{
		Kinds: clustertest.Of(3, harness.Baseline), Args: autoArgs(c.archiveArgs(t)...),
	})
	m1, m2, m3 := c.Members[0], c.Members[1], c.Members[2]
	c.awaitSpan(t, 0, 1)
	load := c.StartWorkload(t, 1)
	progress := func(after string) {
		t.Log(after)
		load.Progress(t, 5)
		c.awaitSpan(t, revision(t, c.Leader(t)), 1)
	}
	progress("the release has founded the cluster")

	m1.Swap(t, harness.Troupe)
	progress("m1 is upgraded")
	wipeAndHeal(t, c.Cluster, m1)
	progress("a new member has healed under an old leader")

	m2.Swap(t, harness.Troupe)
	progress("m2 is upgraded")
	wipeAndHeal(t, c.Cluster, m3)
	progress("an old member has healed under a new leader")

	m3.Swap(t, harness.Troupe)
	progress("m3 is upgraded")
	wipeAndHeal(t, c.Cluster, m2)
	progress("the last founder has healed in the upgraded cluster")
	load.Check(t)

	want := c.Converge(t)
	c.awaitSpan(t, want.Revision, 1)
	hashes := c.restore(t, false).Hashes(t)
	if got := hashes[len(hashes)-1]; got != want {
		t.Errorf("a restore from the archive has %+v, and the cluster %+v", got, want)
	}
}
