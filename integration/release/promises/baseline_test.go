package promises

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"troupe/integration/harness"
)

var write = flag.Bool("promises.write", false, "record the baselines from TROUPE_TEST_BINARY")

const patience = time.Minute

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func baseline(t *testing.T, name string) []string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", name))
	must(t, err)
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}

// compare returns an error that lists the lines of a baseline that were not found. With -promises.write it replaces
// the baseline first.
func compare(t *testing.T, name string, found []string) error {
	t.Helper()
	slices.Sort(found)
	found = slices.Compact(found)
	if *write {
		if os.Getenv("TROUPE_TEST_BINARY") == "" {
			t.Fatal("set TROUPE_TEST_BINARY; see testdata/README.md")
		}
		must(t, os.WriteFile(filepath.Join("testdata", name), []byte(strings.Join(found, "\n")+"\n"), 0o644))
	}
	missing := slices.DeleteFunc(baseline(t, name), func(line string) bool { return slices.Contains(found, line) })
	if len(missing) > 0 {
		return fmt.Errorf("removed or changed since the release (testdata/%s):\n%s", name, strings.Join(missing, "\n"))
	}
	return nil
}

func start(t *testing.T, args ...string) *harness.Server {
	t.Helper()
	harness.TroupeOnly(t, "the baselines are troupe's")
	return harness.Start(t, harness.Options{Kind: harness.Troupe, Args: args})
}
