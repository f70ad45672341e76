//go:build slow

package checks

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"troupe/integration/internal/injected"
)

func TestRelease_HasEachInjectedBugInOneQuarter(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	runs := map[string]int{}
	for seed := range 4 {
		r.commit(fmt.Sprintf("raftactor/%d.go", seed))
		r.write(".git/release-checks/planted.seed", fmt.Sprint(seed))
		contains(t, r.release("", "planted"), "rotated out: ", fmt.Sprintf("of %d mistakes", len(injected.Mistakes)))
		_, subtests, _ := strings.Cut(r.callsOf("campaign")[0].flag("run"), "/")
		for _, mistake := range injected.Mistakes {
			if regexp.MustCompile(subtests).MatchString(mistake.Name) {
				runs[mistake.Name]++
			}
		}
	}
	for _, mistake := range injected.Mistakes {
		if runs[mistake.Name] != 1 {
			t.Errorf("%s is in %d quarters", mistake.Name, runs[mistake.Name])
		}
	}
}

func TestRelease_RotatesOutOnlyWhatIsUnchangedSinceTheLastRelease(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	r.commit("integration/internal/history/check.go", "cmd/packaging/debian/postinst")
	for check, file := range map[string]string{
		"planted":     "integration/internal/history/check.go",
		"sim-planted": "cmd/internal/clustersim/invariants_test.go",
		"reproduce":   "cmd/packaging/debian/postinst",
	} {
		rotated := regexp.MustCompile("== " + check + " .*rotated out: ")
		r.recordRelease()
		r.write("cmd/packaging/chart/troupe/Chart.yaml", "version: "+check)
		r.commit()
		if out := r.release("", check); !rotated.MatchString(out) {
			t.Errorf("%s has run in full:\n%s", check, out)
		}
		r.extend(file, "var changed bool")
		out := r.release("", check)
		contains(t, out, "== "+check+" passed")
		if rotated.MatchString(out) {
			t.Errorf("after a change of %s:\n%s", file, out)
		}
	}
}

func TestRelease_AlternatesTheEtcdThatKubeadmMovesFrom(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	for _, turn := range []struct{ from, other string }{{"3.5", "3.6"}, {"3.6", "3.5"}} {
		contains(t, r.release("", "platforms"), "rotated out: the move from etcd "+turn.other)
		if from := r.callsOf("go")[0].flag("-platforms.etcd"); from != turn.from {
			t.Errorf("kubeadm has moved from %s; want %s", from, turn.from)
		}
		r.recordRelease()
	}
}
