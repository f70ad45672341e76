package runner

import (
	"fmt"
	"runtime"
	"slices"
	"strings"

	"troupe/integration/bench/internal/report"
	"troupe/integration/harness"
)

// Table renders the scenarios as markdown: one line for each figure, with the medians of the rounds, their ratio, and
// whether troupe reaches the target.
func (p Plan) Table(result *Played) string {
	if s := p.Scenarios[0]; s.Table != nil {
		rounds := result.Values[s.Name]
		return s.Table(p, Medians(s, rounds[harness.Troupe]), Medians(s, rounds[p.Reference]), false)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%d CPUs, %s, %s/%s; scale %g, rounds: %d.\n\n",
		runtime.NumCPU(), runtime.Version(), runtime.GOOS, runtime.GOARCH, p.Scale, p.Rounds)
	fmt.Fprintf(&b, "| scenario | troupe | %s | ratio | target | |\n|---|---|---|---|---|---|\n", p.Reference)
	for _, s := range p.Scenarios {
		fmt.Fprintf(&b, "| **(%s) %s** | | | | | |\n", s.Name, s.Title)
		for _, kind := range p.Kinds {
			if err := result.Failures[s.Name][kind]; err != nil {
				text := strings.ReplaceAll(strings.Split(err.Error(), "\n")[0], "|", "/")
				fmt.Fprintf(&b, "| %s failed: %.200s | | | | | **missed** |\n", kind, text)
			}
		}
		troupe := Medians(s, result.Values[s.Name][harness.Troupe])
		etcd := Medians(s, result.Values[s.Name][p.Reference])
		for _, f := range s.Figures {
			if f.Target.NeedsEtcd && (etcd == nil || p.Reference != harness.Etcd) {
				f.Target.Met = nil
			}
			b.WriteString(f.Line(troupe, etcd))
		}
	}
	return b.String()
}

// Medians gives the median of each figure over the rounds, nil without any round.
func Medians(s Scenario, rounds []report.Values) report.Values {
	if len(rounds) == 0 {
		return nil
	}
	all := report.Values{}
	for _, f := range s.Figures {
		_, all[f.Key], _ = Spread(rounds, f.Key)
	}
	return all
}

// Spread gives the lowest, the median and the highest value of a figure over the rounds.
func Spread(rounds []report.Values, key string) (low, median, high float64) {
	samples := make([]float64, len(rounds))
	for i, v := range rounds {
		samples[i] = v[key]
	}
	return report.SpreadOf(samples)
}

// Brief renders the scenarios for the manual.
func (p Plan) Brief(result *Played) string {
	var b strings.Builder
	b.WriteString(report.Conditions(p.Rounds))
	if p.Scale != 1 {
		fmt.Fprintf(&b, " The load is scaled by %g.", p.Scale)
	}
	fmt.Fprintf(&b, "\n\n| scenario | figure | troupe | %s |\n|---|---|---|---|\n", p.Reference)
	for _, s := range p.Scenarios {
		rounds := result.Values[s.Name]
		troupe, etcd := Medians(s, rounds[harness.Troupe]), Medians(s, rounds[p.Reference])
		if s.Table != nil {
			return s.Table(p, troupe, etcd, true)
		}
		title := s.Title
		shown := map[string]bool{}
		for _, f := range s.Figures {
			ours, theirs := report.FormatValue(troupe[f.Key], f.Digits), "-"
			if etcd != nil {
				ours, theirs = f.Better.Show(troupe[f.Key], etcd[f.Key], f.Digits), report.FormatValue(etcd[f.Key], f.Digits)
			}
			loses := etcd != nil && f.Better.Loses(troupe[f.Key], etcd[f.Key])
			if loses || slices.Contains(s.Headlines, f.Key) || shown[f.Beside] {
				shown[f.Key] = true
				fmt.Fprintf(&b, "| %s | %s | %s | %s |\n", title, f.Title, ours, theirs)
				title = ""
			}
		}
	}
	return b.String()
}
