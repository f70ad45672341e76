//go:build long

package race

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"troupe/integration/harness"
)

var seed = flag.Uint64("race.seed", 1, "seed of the storm, of the faults and of the mirror's faults")

// driver is a package whose tests make the programs work.
type driver struct {
	// dir is below integration. flags are those of go test.
	dir, flags, seedFlag string
	usesCtl              bool
}

var drivers = []driver{
	{dir: "features", usesCtl: true},
	{dir: "campaign/storm", flags: "-tags=long", seedFlag: "storm.seed"},
	{dir: "campaign/faults", seedFlag: "faults.seed", flags: "-tags=long -run=TestFaults$ -parallel=1 " +
		"-faults.preset=chaos -faults.count=8 -faults.members=3 -faults.with=troupe"},
	{dir: "tools/mirror", flags: "-tags=slow -run=Faults|Outages|Replays", seedFlag: "mirror.seed", usesCtl: true},
	{dir: "tools/console", flags: "-tags=slow", usesCtl: true},
}

func TestRace(t *testing.T) {
	for _, d := range drivers {
		t.Run(filepath.Base(d.dir), func(t *testing.T) {
			daemon := instrument(t, "troupe", os.Getenv("TROUPE_TEST_MISTAKE"))
			ctl := instrument(t, "troupectl", "")
			d.run(t, daemon, ctl)
			if reports := daemon.reports(t) + ctl.reports(t); reports != "" {
				t.Errorf("the race detector has reported:\n%s", reports)
			}
			t.Logf("%d processes of troupe, and %d of troupectl", daemon.starts(t), ctl.starts(t))
			if daemon.starts(t) == 0 || d.usesCtl && ctl.starts(t) == 0 {
				t.Error("the tests did not start the programs that have the detector")
			}
		})
	}
}

// The member has an empty environment and is killed, and nobody reads its output.
func TestInjectedRace(t *testing.T) {
	daemon := instrument(t, "troupe", "data-race")
	s := harness.New(t, harness.Options{})
	s.UseProgram(daemon.script)
	s.Start(t)
	for range 20 {
		harness.Serves(t, s)
	}
	s.Kill(t)
	if reports := daemon.reports(t); !strings.Contains(reports, "DATA RACE") || !strings.Contains(reports, "api/kv.go") {
		t.Errorf("the planted race is not among the reports:\n%s", reports)
	}
}

func (d driver) run(t *testing.T, daemon, ctl program) {
	args := []string{"test", "troupe/integration/" + d.dir, "-count=1", "-v", "-vet=off", "-timeout=20m", "-parallel=2"}
	args = append(args, strings.Fields(d.flags)...)
	if d.seedFlag != "" {
		args = append(args, fmt.Sprintf("-%s=%d", d.seedFlag, *seed))
	}
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Env = append(os.Environ(), "TROUPE_TEST_BINARY="+daemon.script, "TROUPE_TEST_CTL="+ctl.script)
	out, err := cmd.CombinedOutput()
	switch {
	case err != nil:
		t.Errorf("%s: %v\n%s", cmd, err, out)
	case bytes.Contains(out, []byte("--- SKIP")):
		t.Errorf("%s has skipped a test:\n%s", cmd, out)
	}
}

// program is a script that executes a build with the race detector. Each process leaves its files beside the script.
type program struct{ script string }

// Without atexit_sleep_ms, each exit takes a second.
const scriptText = `#!/bin/sh
: >"$0.start.$$"
export GORACE="log_path='$0.report' atexit_sleep_ms=0"
exec "$0.race" "$@"
`

func instrument(t *testing.T, name, mistake string) program {
	built, err := harness.BuildWithRaceDetector(name, mistake)
	must(t, err)
	p := program{script: filepath.Join(t.TempDir(), name)}
	must(t, os.Symlink(built, p.script+".race"))
	must(t, os.WriteFile(p.script, []byte(scriptText), 0o755))
	return p
}

func (p program) starts(t *testing.T) int {
	paths, err := filepath.Glob(p.script + ".start.*")
	must(t, err)
	return len(paths)
}

func (p program) reports(t *testing.T) string {
	paths, err := filepath.Glob(p.script + ".report.*")
	must(t, err)
	var all strings.Builder
	for _, path := range paths {
		text, err := os.ReadFile(path)
		must(t, err)
		fmt.Fprintf(&all, "%s:\n%s", filepath.Base(path), text)
	}
	return all.String()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
