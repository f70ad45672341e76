//go:build slow

package promises

import (
	"errors"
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

var write = flag.String("promises.write", "", "record testdata/`release` from TROUPE_TEST_BINARY")

const patience = time.Minute

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// baselines returns the lines of each release's file of that name, by path. Older releases may lack the file.
func baselines(t *testing.T, name string) map[string][]string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join("testdata", "*", name))
	if len(paths) == 0 {
		t.Fatalf("no release in testdata has %s (error: %v)", name, err)
	}
	all := map[string][]string{}
	for _, path := range paths {
		text, err := os.ReadFile(path)
		must(t, err)
		all[path] = strings.Split(strings.TrimSpace(string(text)), "\n")
	}
	return all
}

// compare returns an error that lists the lines of any release's baseline that were not found. With -promises.write it
// records that release's baseline first.
func compare(t *testing.T, name string, found []string) error {
	t.Helper()
	slices.Sort(found)
	found = slices.Compact(found)
	if *write != "" {
		if os.Getenv("TROUPE_TEST_BINARY") == "" {
			t.Fatal("set TROUPE_TEST_BINARY; see testdata/README.md")
		}
		dir := filepath.Join("testdata", *write)
		must(t, os.MkdirAll(dir, 0o755))
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(strings.Join(found, "\n")+"\n"), 0o644))
	}
	var broken []error
	for path, lines := range baselines(t, name) {
		missing := slices.DeleteFunc(lines, func(line string) bool { return slices.Contains(found, line) })
		if len(missing) > 0 {
			broken = append(broken, fmt.Errorf("removed or changed since %s:\n%s", path, strings.Join(missing, "\n")))
		}
	}
	return errors.Join(broken...)
}

func start(t *testing.T, args ...string) *harness.Server {
	t.Helper()
	harness.TroupeOnly(t, "the baselines are troupe's")
	return harness.Start(t, harness.Options{Kind: harness.Troupe, Args: args})
}
