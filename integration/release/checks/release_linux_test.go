//go:build slow

package checks

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	startedCheck = regexp.MustCompile(`(?m)^== (\S+): `)
	printedSeed  = regexp.MustCompile(`from seed (\d+) \|`)
)

func startedChecks(out string) []string {
	return slices.Sorted(slices.Values(captures(startedCheck, out)))
}

func contains(t *testing.T, out string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(out, text) {
			t.Errorf("%q is missing from:\n%s", text, out)
		}
	}
}

func TestRelease_RunsOnlyTheAffectedChecksAgain(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	lastRun := map[string]string{}
	for _, step := range []struct{ changed, want string }{
		{"go.mod", "overload packages platforms program sim-planted"},
		{"docs/limits.md", ""},
		{"docs/kubeadm.md", "packages platforms program"},
		{"gateway/a_test.go", ""},
		{"cmd/internal/clustersim/testdata/a.txt", "sim-planted"},
		{"integration/campaign/fullmemory/a_test.go", "overload program"},
		{"cmd/troupectl/main.go", "packages platforms program"},
		{"integration/harness/a.go", "overload packages platforms program sim-planted"},
		{"gateway/html/a.css", "overload packages platforms program sim-planted"},
	} {
		commit := r.commit(step.changed)
		checks := []string{"overload", "platforms", "sim-planted"}
		out := r.release("", checks...)
		ran := startedChecks(out)
		if strings.Join(ran, " ") != step.want {
			t.Errorf("after a change of %s, %v have run; want %q", step.changed, ran, step.want)
		}
		for _, check := range checks {
			if slices.Contains(ran, check) {
				lastRun[check] = commit
			}
			if !regexp.MustCompile(`\| ` + check + ` \| passed.* \| ` + lastRun[check]).MatchString(out) {
				t.Errorf("the table does not say that %s has passed on %s:\n%s", check, lastRun[check], out)
			}
		}
	}
}

func TestRelease_KeepsASeedUntilItPassesOnTheShippedProgram(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	failed := captures(printedSeed, r.release("go test *", "soak"))
	commit := r.commit("README.md")
	out := r.release("", "soak")
	again := r.callsOf("campaign")[0]
	if !slices.Equal(failed, []string{again.flag("seed")}) || !strings.Contains(out, "after a failure") {
		t.Errorf("after a failure from seed %v, the row has run %v:\n%s", failed, again.args, out)
	}
	if !regexp.MustCompile(commit + `\w+/shipped/troupe$`).MatchString(again.daemon) {
		t.Errorf("the row has tested the program %q", again.daemon)
	}
	r.commit("raftactor/a.go")
	if next := captures(printedSeed, r.release("", "soak")); slices.Equal(next, failed) {
		t.Errorf("the seed %v is used again after it has passed", next)
	}
}

func TestRelease_NamesAFailureThatALaterChangeMayOnlyHide(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	failed := r.commit("raftactor/a.go")
	r.release("go test *", "sim-planted")
	r.git("commit", "--amend", "-m", "reworded")
	r.commit("raftactor/b.go")
	if out := r.release("", "sim-planted"); !strings.Contains(out, "after a failure on "+failed+";") {
		t.Errorf("the table does not name the failure on %s:\n%s", failed, out)
	}
	r.commit("raftactor/c.go")
	if out := r.release("", "sim-planted"); strings.Contains(out, "after a failure") {
		t.Errorf("the second pass still names it:\n%s", out)
	}
}

func TestRelease_RepeatsLittleForCommentsAndPages(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	readTree(t, r)
	r.commit("raftactor/a.go", "cmd/packaging/troupe.service")
	r.release("")
	r.extend("raftactor/a.go", "// a comment")
	r.extend(".ci/release", "# a comment")
	r.commit("README.md", "docs/benchmarks.md", "raftactor/DESIGN.md")
	if ran := startedChecks(r.release("")); strings.Join(ran, " ") != "lint packages pages program" {
		t.Errorf("%v have run", ran)
	}
	for file, code := range map[string]string{"raftactor/a.go": "//go:embed a", ".ci/lib": "true"} {
		r.extend(file, code)
		contains(t, r.release("", "simulator"), "== simulator passed")
	}
}

func TestRelease_GoesOnAfterAKill(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	checks := []string{"overload", "costs", "simulator"}
	r.env = append(r.env, "KILLING=go run ./integration/bench *")
	r.release("no command", checks...)
	r.env = append(r.env, "KILLING=")
	out := r.release("", checks...)
	if !slices.Equal(startedChecks(out), []string{"costs", "simulator"}) || strings.Contains(out, "failure") {
		t.Errorf("the second call:\n%s", out)
	}
}

func TestRelease_ReplaysAFailedSearchBeforeItSearchesAgain(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	readTree(t, r)
	r.commit()
	const failing = "*-powercut.seed=*"
	first := captures(printedSeed, r.release(failing, "search"))[0]
	r.commit("raftactor/a.go")
	r.release(failing, "search")
	if slices.ContainsFunc(r.callsOf("campaign"), func(c call) bool { return c.args[0] == "search" }) {
		t.Error("a new search has begun, although the replay still fails")
	}
	fix := r.commit("raftactor/b.go")
	contains(t, r.release("", "search"), "after a failure", "from seed "+first)
	for _, c := range r.callsOf("go") {
		if !strings.Contains(c.daemon, fix) {
			t.Errorf("%v has tested the program %q", c.args, c.daemon)
		}
	}
}

func TestRelease_ReplaysAndNamesTheFailuresOfAnInterruptedSearch(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	readTree(t, r)
	r.commit()
	const output = ".git/release-checks/search.output"
	r.write(output, "replay: echo 'ok  troupe/raftactor [no tests to run]'\n")
	contains(t, r.release("no command", "search"), "| search | could not run: a replay names no test")
	r.write(output, "replay: go test ./raftactor\n")
	contains(t, r.release("", "search"), "| search | passed", "replayed failures of an earlier search: 1")
}

func TestRelease_AcceptsNoSkip(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	readTree(t, r)
	r.commit()
	r.env = append(r.env, "SKIPPING=*@(powercut|fullmemory)*")
	contains(t, r.release("no command", "search", "overload", "cgroup-v2"), "| search | could not run: skipped powercut",
		"| overload | could not run: skipped", "| cgroup-v2 | could not run: skipped")
}

func TestRelease_OnCgroupV2LeavesOutOnlyWhatNeedsV1(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	contains(t, r.release("", "cgroup-v2"), "; emulated, and without the floods |")
	emulated := len(r.callsOf("emulate"))
	r.commit("raftactor/a.go")
	r.env = append(r.env, "CGROUP_VERSION=2")
	contains(t, r.release("", "cgroup-v2", "platforms"), "| cgroup-v2 | passed", "| platforms | left out: ")
	if native := len(r.callsOf("go")); native == 0 || native != emulated {
		t.Errorf("%d commands have run natively, and %d under emulation", native, emulated)
	}
	contains(t, r.release("id -u", "overload"), "| overload | could not run: needs root")
	r.env = append(r.env, "CGROUP_VERSION=1")
	contains(t, r.release("", "platforms"), "| platforms | passed")
}

func TestRelease_TestsNothingWithoutTheProgramOrOnAChangedTree(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	if out := r.release("release *", "costs"); !strings.Contains(out, "| costs | could not run: needs the program") {
		t.Errorf("after a failed build:\n%s", out)
	}
	r.write("a.go", "new")
	if out := r.release("no command", "costs"); !strings.Contains(out, "the working tree differs") {
		t.Errorf("on a changed tree:\n%s", out)
	}
}
