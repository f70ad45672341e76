package main

import (
	"fmt"
	"math"
	"runtime"
	"strings"

	"troupe/integration/harness"
)

// table renders the scenarios as markdown: one line for each figure, with the medians of the rounds, their ratio, and
// whether troupe reaches the target.
func (p plan) table(result *played) string {
	if s := p.scenarios[0]; s.table != nil {
		rounds := result.values[s.letter]
		return s.table(p, medians(s, rounds[harness.Troupe]), medians(s, rounds[p.reference]), false)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%d CPUs, %s, %s/%s; scale %g, rounds: %d.\n\n",
		runtime.NumCPU(), runtime.Version(), runtime.GOOS, runtime.GOARCH, p.scale, p.rounds)
	fmt.Fprintf(&b, "| scenario | troupe | %s | ratio | target | |\n|---|---|---|---|---|---|\n", p.reference)
	for _, s := range p.scenarios {
		fmt.Fprintf(&b, "| **(%s) %s** | | | | | |\n", s.letter, s.title)
		for _, kind := range p.kinds {
			if err := result.failures[s.letter][kind]; err != nil {
				text := strings.ReplaceAll(strings.Split(err.Error(), "\n")[0], "|", "/")
				fmt.Fprintf(&b, "| %s failed: %.200s | | | | | **missed** |\n", kind, text)
			}
		}
		troupe := medians(s, result.values[s.letter][harness.Troupe])
		etcd := medians(s, result.values[s.letter][p.reference])
		for _, f := range s.figures {
			if f.target.needsEtcd && (etcd == nil || p.reference != harness.Etcd) {
				f.target.met = nil
			}
			b.WriteString(f.line(troupe, etcd))
		}
	}
	return b.String()
}

// line renders one figure. Either side may be missing.
func (f figure) line(troupe, etcd values) string {
	show := func(v values) string {
		if v == nil {
			return "-"
		}
		return formatValue(v[f.key], f.digits)
	}
	ratio, met := "", ""
	if troupe != nil && etcd != nil && etcd[f.key] > 0 && finite(troupe[f.key]+etcd[f.key]) {
		ratio = fmt.Sprintf("%.2f", troupe[f.key]/etcd[f.key])
	}
	if f.target.met != nil && troupe != nil {
		met = metWord(f.target.met(troupe, etcd))
	}
	return fmt.Sprintf("| %s | %s | %s | %s | %s | %s |\n", f.title, show(troupe), show(etcd), ratio, f.target.text, met)
}

func finite(value float64) bool { return !math.IsNaN(value) && !math.IsInf(value, 0) }

// formatValue renders a figure. NaN stands for a step that was skipped, and infinity for one that did not finish.
func formatValue(value float64, digits int) string {
	switch {
	case math.IsNaN(value):
		return "-"
	case math.IsInf(value, 1):
		return "unfinished"
	}
	return fmt.Sprintf("%.*f", digits, value)
}

// medians gives the median of each figure over the rounds, nil without any round.
func medians(s scenario, rounds []values) values {
	if len(rounds) == 0 {
		return nil
	}
	all := values{}
	for _, f := range s.figures {
		samples := make([]float64, len(rounds))
		for i, v := range rounds {
			samples[i] = v[f.key]
		}
		_, all[f.key], _ = spreadOf(samples)
	}
	return all
}
