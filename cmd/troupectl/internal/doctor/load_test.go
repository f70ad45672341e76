package doctor

import (
	"strings"
	"testing"

	"troupe/proto/loadreport"
)

func TestDiagnose_WarnsOnlyIfOthersWaitBehindTheHeaviestClient(t *testing.T) {
	greedy := loadreport.Row{Name: "greedy", Mostly: "/a/\x1b",
		Weight: 1 << 30, Calls: 500, WaitedSeconds: 400}
	for name, c := range map[string]struct {
		listed, unlisted loadreport.Rates
		failed, want     string
	}{
		"alone":       {want: `on m0, client greedy makes 100% of the load, mostly on /a/\x1b (500 calls`},
		"others pass": {listed: loadreport.Rates{Calls: 100, WaitedSeconds: 0.5}, want: "No check failed"},
		"one delay":   {listed: loadreport.Rates{Calls: 0.2, WaitedSeconds: 0.05}, want: "No check failed"},
		"another": {loadreport.Rates{Calls: 10, WaitedSeconds: 2}, loadreport.Rates{Calls: 900}, "load",
			"of other wait 200ms"},
		"many, little": {unlisted: loadreport.Rates{Calls: 10, WaitedSeconds: 2}, failed: "load",
			want: "clients' calls wait"},
	} {
		f, r := cluster(t, 3, 3), &loadreport.Report{Total: greedy.Rates, Clients: []loadreport.Row{greedy}}
		if c.listed.Calls > 0 {
			r.Clients = append(r.Clients, loadreport.Row{Name: "other", Rates: c.listed})
		}
		r.Total.Add(c.listed)
		r.Total.Add(c.unlisted)
		f.members[0].load, f.members[1].load = r, &loadreport.Report{}
		got := diagnose(f, testLimits)
		if out := text(got); strings.Join(got.checksWith(failed), " ") != c.failed || !strings.Contains(out, c.want) {
			t.Errorf("%s: want failed checks %q with %q:\n%s", name, c.failed, c.want, out)
		}
	}
}
