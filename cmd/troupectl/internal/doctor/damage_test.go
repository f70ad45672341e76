package doctor

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"troupe/proto"
)

func TestDiagnose_EveryKindOfFindingIsReported(t *testing.T) {
	for _, kind := range proto.FindingKinds() {
		for _, age := range []time.Duration{time.Hour, 2 * findingAgeMax} {
			f := cluster(t, 3, 3)
			f.now = time.Unix(60, 0).Add(age)
			f.members[2].publish(t, fmt.Sprintf("troupe_data_damaged 0\n%s{kind=%q} 60", lastFindingMetric, kind))
			r := diagnose(f, testLimits)
			note := kind == proto.ChecksumsMissing
			if fails := len(r.Findings) > 0; fails != (!note && age == time.Hour) ||
				!strings.Contains(text(r), "at 1970-01-01T00:01:00Z") || !note && findingTexts[kind].fix == "" {
				t.Errorf("%s, %v old:\n%s", kind, age, text(r))
			}
		}
	}
}

// wait puts a member that is not up into the lobby.
func (m *member) wait(t *testing.T, state string) {
	t.Helper()
	var page sample
	page.publish(t, fmt.Sprintf("troupe_data_damaged 1\ntroupe_member_state{state=%q} 1", state))
	m.startupServerMetrics = page.metrics
	m.waiting = "this member does not serve its data"
}

func TestDiagnose_NamesTheBestCopy(t *testing.T) {
	for _, c := range []struct {
		members, up int
		state       string
		want        []string
	}{
		{3, 2, "repairing", []string{"nothing is lost"}},
		{3, 1, "repairing", []string{"may hold acknowledged writes", "form a quorum", "compared the logs"}},
		{3, 0, "repairing", []string{"may hold acknowledged writes", "data verify"}},
		{1, 0, "repairing", []string{"snapshot", "gives up all later writes", "Salvage"}},
		{3, 1, "waiting", []string{"delete nothing"}},
	} {
		f := cluster(t, c.members, c.up)
		for _, m := range f.members[c.up:] {
			m.wait(t, c.state)
		}
		r := diagnose(f, testLimits)
		i := slices.IndexFunc(r.Findings, func(f finding) bool { return f.Check == "damage" })
		if i < 0 {
			t.Fatalf("%+v:\n%s", c, text(r))
		}
		rest := r.Findings[i].Fix
		for _, want := range c.want {
			var found bool
			if _, rest, found = strings.Cut(rest, want); !found {
				t.Errorf("%+v: %q is missing or out of order in %q", c, want, r.Findings[i].Fix)
			}
		}
	}
}

func TestDiagnose_AMemberThatOnlyVotesMustKeepRunning(t *testing.T) {
	f := cluster(t, 3, 2)
	f.members[1].publish(t, "troupe_data_damaged 1\ntroupe_member_state{state=\"damaged\"} 1")
	if out := text(diagnose(f, testLimits)); !strings.Contains(out, "Leave it running") {
		t.Error(out)
	}
}

func TestDiagnose_OneOfTwoVotersThatOnlyVotesMustBeRemoved(t *testing.T) {
	f := cluster(t, 2, 2)
	f.members[1].publish(t, "troupe_data_damaged 1\ntroupe_member_state{state=\"damaged\"} 1")
	f.members[1].readError = "damaged"
	out := strings.Join(strings.Fields(text(diagnose(f, testLimits))), " ")
	if !strings.Contains(out, "member remove "+f.members[1].ID) || strings.Contains(out, "Bring back") {
		t.Error(out)
	}
}
