//go:build slow

package checks

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var (
	startedRow  = regexp.MustCompile(`(?m)^== (\S+): `)
	printedSeed = regexp.MustCompile(`from seed (\d+) \|`)
)

func TestRelease_RunsOnlyTheAffectedRowsAgain(t *testing.T) {
	r := newRepository(t)
	lastRun := map[string]string{}
	for _, step := range []struct{ changed, want string }{
		{"go.mod", "faults mixed program sim-planted"},
		{"docs/limits.md", ""},
		{"gateway/a_test.go", ""},
		{"cmd/internal/clustersim/testdata/a.txt", "sim-planted"},
		{"integration/campaign/faults/a_test.go", "faults mixed program"},
		{"cmd/troupectl/main.go", "faults program"},
		{"integration/harness/a.go", "faults mixed program sim-planted"},
		{"gateway/html/a.css", "faults mixed program sim-planted"},
	} {
		commit := r.commit(step.changed)
		rows := []string{"faults", "mixed", "sim-planted"}
		out := r.release("", rows...)
		ran := captures(startedRow, out)
		slices.Sort(ran)
		if strings.Join(ran, " ") != step.want {
			t.Errorf("after a change of %s, %v have run; want %q", step.changed, ran, step.want)
		}
		for _, row := range rows {
			if slices.Contains(ran, row) {
				lastRun[row] = commit
			}
			if !regexp.MustCompile(`\| ` + row + ` \| passed.* \| ` + lastRun[row]).MatchString(out) {
				t.Errorf("the table does not say that %s has passed on %s:\n%s", row, lastRun[row], out)
			}
		}
	}
}

func TestRelease_KeepsASeedUntilItPassesOnTheShippedProgram(t *testing.T) {
	r := newRepository(t)
	failed := captures(printedSeed, r.release("go test *", "faults"))
	commit := r.commit("README.md")
	out := r.release("", "faults")
	again := r.callsOf("go")[0]
	if !slices.Equal(failed, []string{again.flag("-faults.seed")}) || !strings.Contains(out, "after a failure") {
		t.Errorf("after a failure from seed %v, the row has run %v:\n%s", failed, again.args, out)
	}
	if !regexp.MustCompile(commit + `\w+/shipped/troupe$`).MatchString(again.daemon) {
		t.Errorf("the row has tested the program %q", again.daemon)
	}
	r.commit("raftactor/a.go")
	if next := captures(printedSeed, r.release("", "faults")); slices.Equal(next, failed) {
		t.Errorf("the seed %v is used again after it has passed", next)
	}
}

func TestRelease_NamesAFailureThatALaterChangeMayOnlyHide(t *testing.T) {
	r := newRepository(t)
	failed := r.commit("raftactor/a.go")
	r.release("go test *", "sim-planted")
	r.git("commit", "--amend", "-m", "reworded")
	r.commit("raftactor/b.go")
	if out := r.release("", "sim-planted"); !strings.Contains(out, "after a failure on "+failed+" |") {
		t.Errorf("the table does not name the failure on %s:\n%s", failed, out)
	}
	r.commit("raftactor/c.go")
	if out := r.release("", "sim-planted"); strings.Contains(out, "after a failure") {
		t.Errorf("the second pass still names it:\n%s", out)
	}
}

func TestRelease_Runs2000GeneralSeedsAndFailsWithThem(t *testing.T) {
	r := newRepository(t)
	r.release("simulator *", "sim-seeds")
	number := func(text string) int {
		n, err := strconv.Atoi(text)
		must(t, err)
		return n
	}
	first := number(captures(printedSeed, r.release("", "sim-seeds"))[0])
	runs := map[int]int{}
	for _, c := range r.callsOf("simulator") {
		if !slices.Contains(c.args, "-sim.general") {
			t.Fatalf("%v is no general run", c.args)
		}
		for i := range number(c.flag("-sim.runs")) {
			runs[number(c.flag("-sim.seed"))+i]++
		}
	}
	for i := range 2000 {
		if runs[first+i] != 1 {
			t.Fatalf("seed %d + %d has run %d times", first, i, runs[first+i])
		}
	}
}

func TestRelease_TestsNothingWithoutTheProgramOrOnAChangedTree(t *testing.T) {
	r := newRepository(t)
	if out := r.release("release *", "mixed"); !strings.Contains(out, "| mixed | could not run: needs the program") {
		t.Errorf("after a failed build:\n%s", out)
	}
	r.write("a.go", "new")
	if out := r.release("no command", "mixed"); !strings.Contains(out, "the working tree differs") {
		t.Errorf("on a changed tree:\n%s", out)
	}
}
