//go:build long

package past

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"troupe/integration/harness"
)

// upAndBack runs in a copy. It moves one member at a time to this tree and back, and prints what each program serves.
const upAndBack = `cd "$1"
"$CLUSTER" start . "$LAST"
. troupe-cluster/admin.env
export ETCDCTL_DIAL_TIMEOUT=30s ETCDCTL_COMMAND_TIMEOUT=1m
for troupe in "$NEW" "$LAST"; do
	for m in m1 m2 m3; do
		"$CLUSTER" stop . $m
		"$CLUSTER" start . "$troupe" $m
	done
	"$CTL" get '' --prefix | cmp - keys.txt
	"$CTL" --user alice:secret put /app/config new
	"$CTL" backup base
	"$CTL" backup verify
	"$CTL" get /past/ --prefix --sort-by create --print-value-only | paste -sd ' '
done
"$CLUSTER" stop .`

const events = "founded grown restored forced compacted replaced rekeyed\n"

func TestClusterWithAPast_CopiesGoUpAndBackSideBySide(t *testing.T) {
	harness.TroupeOnly(t, "etcd has no continuous backup")
	harness.RequireLastRelease(t)
	script, err := filepath.Abs("cluster")
	must(t, err)
	if out, err := exec.Command(script, "isolate", "true").CombinedOutput(); err != nil {
		t.Skipf("needs namespaces and ip: %v: %s", err, out)
	}
	last, err := harness.BinaryPath(harness.LastRelease)
	must(t, err)
	troupe, err := harness.BinaryPath(harness.Troupe)
	must(t, err)
	env := []string{"CLUSTER=" + script, "LAST=" + last, "NEW=" + troupe, "CTL=" + harness.TroupeCtlPath(t)}
	run := func(t *testing.T, args ...string) string {
		t.Helper()
		out := harness.Run(t, harness.Command{Program: script, Args: args, Env: env, Limit: 10 * time.Minute})
		if out.Code != 0 {
			t.Fatalf("cluster %s: exit code %d:\n%s%s", args[0], out.Code, out.Stdout, out.Stderr)
		}
		return out.Stdout
	}

	root := t.TempDir()
	made := filepath.Join(root, "made")
	run(t, "make", made, last, harness.LastReleaseCtlPath(t))
	for _, m := range []string{"m1", "m2", "m3"} {
		pattern := filepath.Join(made, "troupe-cluster/data", m, "member/snap/*.snap")
		if found, _ := filepath.Glob(pattern); len(found) == 0 {
			t.Errorf("%s has no raft snapshot", m)
		}
	}
	// With the original gone, a path that still leads there fails the copy.
	original := filepath.Join(root, "moved")
	must(t, os.Rename(made, original))
	for _, name := range []string{"first", "second"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := filepath.Join(root, name)
			must(t, exec.Command("cp", "-a", original, dir).Run())
			if out := run(t, "isolate", "bash", "-ec", upAndBack, "bash", dir); strings.Count(out, events) != 2 {
				t.Errorf("want the events %q from both programs, got:\n%s", events, out)
			}
			if _, err := os.Stat(made); err == nil {
				t.Error("the copy has written to the original's path")
			}
		})
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
