//go:build slow

package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const scratchTests = `package a
import ("flag"; "os"; "os/exec"; "testing")
var seed, runs = flag.Int("seed", 0, ""), flag.Int("runs", 0, "")
func TestPasses(t *testing.T) {}
func TestSkips(t *testing.T) { t.Log("begins"); t.Skip("needs root") }
func TestFails(t *testing.T) {
	for s := *seed; s < *seed+*runs; s++ {
		if s%10 == 7 && os.Getenv("TROUPE_TEST_MISTAKE") == "it's on" { t.Fatalf("seed %d: found", s) }
	}
}
func TestHangs(t *testing.T) { exec.Command("sh", "-c", "exec sleep 600 >../pipe").Run() }
func FuzzA(f *testing.F) { f.Add(""); f.Fuzz(func(t *testing.T, s string) { if s != "" { t.Fatal("found") } }) }
`

// scratchTable moves the test into a module of scratchTests, and returns a table for them.
func scratchTable(t *testing.T) []campaign {
	t.Chdir(t.TempDir())
	t.Setenv("TROUPE_TEST_BINARY", "")
	must(t, os.Mkdir("a", 0o755))
	must(t, os.WriteFile("go.mod", []byte("module scratch\n"), 0o644))
	must(t, os.WriteFile("a/a_test.go", []byte(scratchTests), 0o644))
	return []campaign{{tests: []test{fuzzed("a", "A"), {dir: "a", lines: []line{
		{"passes", 1, 1, "Passes", ""}, {"skips", 1, 1, "Skips", ""}, {"hangs", 1, 1, "Hangs", ""},
		{"fails", 1, 10, "Passes|Fails", "-seed=SEED -runs=COUNT"},
	}}}}}
}

func TestSearch_ReportsRealTestsAndReplaysTheirFailures(t *testing.T) {
	table := scratchTable(t)
	t.Setenv("TROUPE_TEST_MISTAKE", "it's on")
	var report strings.Builder
	err := searchTable(t.Context(), table, []string{"minutes=0", "all=true", "seed=1", "skip=hangs", "logs=my logs"},
		&report)
	if err == nil || replayAll(t, report.String(), ": found") != 2 {
		t.Errorf("%v:\n%s", err, &report)
	}
	for _, want := range []string{"1 passed, 2 failed", "left out: skips: needs root\n", "^TestFails$", "7 -runs=1\n"} {
		if !strings.Contains(report.String(), want) {
			t.Errorf("no %q in:\n%s", want, &report)
		}
	}
	for pattern, want := range map[string]int{"a/*": 1, "my logs/*/output.log": 2} {
		if files, err := filepath.Glob(pattern); err != nil || len(files) != want {
			t.Errorf("it has left %q, %v", files, err)
		}
	}
}

func TestSearch_AnInterruptEndsTheChildrenOfATest(t *testing.T) {
	table := scratchTable(t)
	must(t, exec.Command("mkfifo", "pipe").Run())
	ctx, interrupt := context.WithTimeout(t.Context(), 5*time.Minute)
	defer interrupt()
	closed := make(chan error, 1)
	go func() {
		pipe, err := os.Open("pipe") // waits for the child
		interrupt()
		if err == nil {
			_, _ = pipe.Read(make([]byte, 1)) // waits for its end
			pipe.Close()
		}
		closed <- err
	}()
	var report strings.Builder
	err := searchTable(ctx, table, []string{"only=hangs", "jobs=1", "logs=logs"}, &report)
	if err == nil || !strings.Contains(report.String(), "0 passed, 0 failed") {
		t.Errorf("%v:\n%s", err, &report)
	}
	select {
	case err := <-closed:
		must(t, err)
	case <-time.After(time.Minute):
		t.Error("the child has not ended")
	}
}
