package main

import (
	"fmt"
	"runtime"
	"slices"
	"strings"

	"troupe/integration/harness"
)

// noise is the factor by which two servers may differ by chance.
const noise = 1.1

// headlines are the keys of the figures that each scenario is about. The manual shows them, and every other figure in
// which troupe is worse.
var headlines = map[string][]string{
	"a": {"p99 while", "seconds"},
	"b": {"p99 reading", "peak"},
	"c": {"put while"},
	"d": {"p99 while"},
	"e": {"cpu"},
	"f": {"late"},
	"g": {"rss", "restart"},
	"h": {"over"},

	"watch-lag":         {"p50"},
	"stalled-lag":       {"p99"},
	"many-stalled":      {"max"},
	"large-puts":        {"rate"},
	"large-puts-paced":  {"p99"},
	"after-defrag":      {"max during"},
	"snapshot-download": {"seconds"},
	"small-requests":    {"rate"},
	"kubernetes-mix":    {"rate"},

	"auth-simple": {userMany},
	"auth-jwt":    {userMany},
	"auth-logins": {"during"},

	idleTLSName:  {"each"},
	snapshotName: {"saved"},
	scaleName:    {"restart at " + largeSize, "catch-up at " + largeSize},
	failoverName: {killKey + "-p90", "stop-p90", "etcd-leader-p90"},

	kubeSmallName: kubeHeadlines,
	kubeLargeName: kubeHeadlines,
}

// loses reports whether troupe's value is worse than etcd's by more than noise.
func (d direction) loses(troupe, etcd float64) bool {
	return d == lower && troupe > noise*etcd || d == higher && noise*troupe < etcd
}

// show renders troupe's value, in bold if it loses.
func (d direction) show(troupe, etcd float64, digits int) string {
	if d.loses(troupe, etcd) {
		return "**" + formatValue(troupe, digits) + "**"
	}
	return formatValue(troupe, digits)
}

func conditions(rounds int) string {
	return fmt.Sprintf("%d CPUs, %s, %s/%s; rounds: %d.", runtime.NumCPU(), runtime.Version(), runtime.GOOS,
		runtime.GOARCH, rounds)
}

// brief renders the speed table for the manual: the medians, one line for each load.
func (r *results) brief(rounds int) string {
	var b strings.Builder
	b.WriteString(conditions(rounds) + " Each cell is troupe / etcd.\n\n| load |")
	for _, c := range columns {
		fmt.Fprintf(&b, " %s |", c.head)
	}
	fmt.Fprintf(&b, "\n|%s\n", strings.Repeat("---|", len(columns)+1))
	for _, row := range r.rows {
		fmt.Fprintf(&b, "| %s |", row.title)
		for _, c := range columns {
			_, troupe, _ := spread(r.samples[row.name][harness.Troupe], c.value)
			_, etcd, _ := spread(r.samples[row.name][harness.Etcd], c.value)
			if etcd == 0 {
				b.WriteString(" - |")
				continue
			}
			digits := min(c.digits, 1)
			fmt.Fprintf(&b, " %s / %.*f |", c.better.show(troupe, etcd, digits), digits, etcd)
		}
		b.WriteString("\n")
	}
	return b.String()
}

// brief renders the scenarios for the manual.
func (p plan) brief(result *played) string {
	var b strings.Builder
	b.WriteString(conditions(p.rounds))
	if p.scale != 1 {
		fmt.Fprintf(&b, " The load is scaled by %g.", p.scale)
	}
	b.WriteString("\n\n| scenario | figure | troupe | etcd |\n|---|---|---|---|\n")
	for _, s := range p.scenarios {
		rounds := result.values[s.letter]
		troupe, etcd := medians(s, rounds[harness.Troupe]), medians(s, rounds[harness.Etcd])
		if s.table != nil {
			return s.table(p, troupe, etcd, true)
		}
		title := s.title
		for _, f := range s.figures {
			ours, theirs := formatValue(troupe[f.key], f.digits), "-"
			if etcd != nil {
				ours, theirs = f.better.show(troupe[f.key], etcd[f.key], f.digits), formatValue(etcd[f.key], f.digits)
			}
			if slices.Contains(headlines[s.letter], f.key) || etcd != nil && f.better.loses(troupe[f.key], etcd[f.key]) {
				fmt.Fprintf(&b, "| %s | %s | %s | %s |\n", title, f.title, ours, theirs)
				title = ""
			}
		}
	}
	return b.String()
}
