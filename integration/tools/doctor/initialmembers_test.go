//go:build slow

package doctor

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"troupe/integration/harness"
)

func TestDoctor_NamesInitialMembersUntilTheLastStepOfInit(t *testing.T) {
	const finding = "would found an empty cluster without authentication: "
	f := newInitializedCluster(t)
	steps, err := os.ReadFile(filepath.Join(f.dir, "steps.txt"))
	must(t, err)
	follow := func(program string) {
		script := `. "$0"/admin.env; troupectl() { "$CTL" --command-timeout=1m "$@"; }` + "\n"
		for line := range strings.Lines(string(steps)) {
			if strings.HasPrefix(line, "    "+program+" ") {
				script += line
			}
		}
		run := harness.Command{Program: "/bin/sh", Args: []string{"-ec", script, f.dir},
			Env: []string{"CTL=" + harness.TroupeCtlPath(t), "PATH=" + os.Getenv("PATH")}}
		if out := harness.Run(t, run); out.Code != 0 {
			t.Fatalf("%s: %+v", script, out)
		}
	}
	f.start("m1", "", "")
	f.start("m2", "", "")
	follow("troupectl")
	f.says(finding + "(m1, m2|m2, m1)\n")

	follow("sed")
	f.start("m3", "", "") // it is late, and can only join
	if out := f.says("No problems|No check failed"); strings.Contains(out.Stdout, finding) {
		t.Errorf("after the last step: %+v", out)
	}
}
