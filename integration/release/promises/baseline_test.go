//go:build slow

package promises

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"troupe/integration/harness"
)

var write = flag.Bool("promises.write", false, "add to the baselines what TROUPE_TEST_BINARY serves")

const waitTimeout = time.Minute

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// baseline returns the lines of a file in testdata.
func baseline(t *testing.T, name string) []string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", name))
	if *write && errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	must(t, err)
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}

// compare returns an error that lists the lines of the baseline that were not found. Only if there are none does
// -promises.write replace the baseline, so that it always holds all that any release has promised.
func compare(t *testing.T, name string, found []string) error {
	t.Helper()
	missing := slices.DeleteFunc(baseline(t, name), func(line string) bool { return slices.Contains(found, line) })
	if len(missing) > 0 {
		return fmt.Errorf("removed or changed, although testdata/%s promises it:\n%s", name, strings.Join(missing, "\n"))
	}
	if !*write {
		return nil
	}
	if os.Getenv("TROUPE_TEST_BINARY") == "" {
		t.Fatal("set TROUPE_TEST_BINARY; see testdata/README.md")
	}
	lines := slices.Compact(slices.Sorted(slices.Values(found)))
	return os.WriteFile(filepath.Join("testdata", name), []byte(strings.Join(lines, "\n")+"\n"), 0o644)
}

func start(t *testing.T, args ...string) *harness.Server {
	t.Helper()
	harness.TroupeOnly(t, "the baselines are troupe's")
	return harness.Start(t, harness.Options{Kind: harness.Troupe, Args: args})
}
