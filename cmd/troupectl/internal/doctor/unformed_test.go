package doctor

import (
	"strings"
	"testing"
)

func TestDiagnose_NeverFormedOnlyWithoutAnySignOfALeader(t *testing.T) {
	for name, c := range map[string]struct {
		change   func(*member)
		unformed bool
	}{
		"all are new":        {func(*member) {}, true},
		"one is down":        {func(m *member) { m.sample = sample{statusError: "refused"} }, true},
		"one had a leader":   {func(m *member) { m.publish(t, walLastTerm+" 2") }, false},
		"one joins":          {func(m *member) { m.publish(t, walLastTerm+" 0") }, false},
		"one hides its log":  {func(m *member) { delete(m.metrics, walLastIndex) }, false},
		"one waits to start": {func(m *member) { m.waiting = "this member repairs itself" }, false},
	} {
		f := cluster(t, 5, 2)
		f.listError = "cannot list the members"
		for _, m := range f.members[:2] {
			m.publish(t, walLastIndex+" 5\n"+walLastTerm+" 1")
		}
		c.change(f.members[1])
		got := text(diagnose(f, testLimits))
		if strings.Contains(got, "never formed") != c.unformed || strings.Contains(got, "Step 1") == c.unformed {
			t.Errorf("%s:\n%s", name, got)
		}
	}
}

func TestDiagnose_AllowsThatANewMemberHasLostItsDisk(t *testing.T) {
	f := cluster(t, 3, 1)
	f.listError = "cannot list the members"
	f.members[0].publish(t, walLastIndex+" 3\n"+walLastTerm+" 1")
	got := strings.Join(strings.Fields(text(diagnose(f, testLimits))), " ")
	if !strings.Contains(got, "data is missing on m0") || !strings.Contains(got, "would form an empty cluster") {
		t.Error(got)
	}
}

func TestDiagnose_ReportsOnlyCurrentRejectionsOfPeers(t *testing.T) {
	const cut = activePeers + `{Remote="a1"} 0` + "\n"
	const peers = rejectedConnections + `{port="peer",rule="client-san"} `
	for page, want := range map[string]bool{
		cut + peers + "8": true,
		cut + peers + "7": false,
		peers + "8":       false,
		cut + rejectedConnections + `{port="client",rule="crl"} 9`: false,
	} {
		f := cluster(t, 3, 3)
		f.members[0].earlier.publish(t, peers+"7")
		f.members[0].publish(t, page)
		if got := text(diagnose(f, testLimits)); strings.Contains(got, "m0: rejects") != want {
			t.Errorf("with %s:\n%s", page, got)
		}
	}
}
