package report

import (
	"fmt"
	"math"
	"runtime"
	"slices"
)

// Figure is one value of a scenario: a line of the table.
type Figure struct {
	Key, Title string
	Digits     int
	Target     Target
	Better     Direction
	// Beside is the key of an earlier figure. The manual shows this figure whenever it shows that one.
	Beside string
}

// Values are the figures of one server by key.
type Values map[string]float64

// Direction says which of two values of a figure is the better one.
type Direction int

// Lower is better unless a figure says otherwise.
const (
	Lower Direction = iota
	Higher
	// Neither is for sizes and counts that describe the load, and for factors between other figures.
	Neither
)

// noise is the factor by which two servers may differ by chance.
const noise = 1.1

// Loses reports whether troupe's value is worse than etcd's by more than noise.
func (d Direction) Loses(troupe, etcd float64) bool {
	return d == Lower && troupe > noise*etcd || d == Higher && noise*troupe < etcd
}

// Show renders troupe's value, in bold if it loses.
func (d Direction) Show(troupe, etcd float64, digits int) string {
	if d.Loses(troupe, etcd) {
		return "**" + FormatValue(troupe, digits) + "**"
	}
	return FormatValue(troupe, digits)
}

// Line renders one figure. Either side may be missing.
func (f Figure) Line(troupe, etcd Values) string {
	show := func(v Values) string {
		if v == nil {
			return "-"
		}
		return FormatValue(v[f.Key], f.Digits)
	}
	ratio, met := "", ""
	if troupe != nil && etcd != nil && etcd[f.Key] > 0 && Finite(troupe[f.Key]+etcd[f.Key]) {
		ratio = fmt.Sprintf("%.2f", troupe[f.Key]/etcd[f.Key])
	}
	if f.Target.Met != nil && troupe != nil {
		met = MetWord(f.Target.Met(troupe, etcd))
	}
	return fmt.Sprintf("| %s | %s | %s | %s | %s | %s |\n", f.Title, show(troupe), show(etcd), ratio, f.Target.Text, met)
}

// Pair renders the values under a key as one cell, "troupe / etcd". Either side may be missing.
func (f Figure) Pair(key string, troupe, etcd Values) string {
	ours, theirs := "-", "-"
	if troupe != nil {
		ours = FormatValue(troupe[key], f.Digits)
	}
	if etcd != nil {
		theirs = FormatValue(etcd[key], f.Digits)
	}
	if troupe != nil && etcd != nil {
		ours = f.Better.Show(troupe[key], etcd[key], f.Digits)
	}
	return ours + " / " + theirs
}

// Finite reports whether a value is neither NaN nor infinite.
func Finite(value float64) bool { return !math.IsNaN(value) && !math.IsInf(value, 0) }

// FormatValue renders a figure. NaN stands for a step that was skipped, and infinity for one that did not finish.
func FormatValue(value float64, digits int) string {
	switch {
	case math.IsNaN(value):
		return "-"
	case math.IsInf(value, 1):
		return "unfinished"
	}
	return fmt.Sprintf("%.*f", digits, value)
}

// MetWord renders whether a target was met.
func MetWord(met bool) string {
	if met {
		return "met"
	}
	return "**missed**"
}

// Conditions describes the machine and the number of rounds.
func Conditions(rounds int) string {
	return fmt.Sprintf("%d CPUs, %s, %s/%s; rounds: %d.", runtime.NumCPU(), runtime.Version(), runtime.GOOS,
		runtime.GOARCH, rounds)
}

// SpreadOf gives the lowest, the median and the highest of the values, which it sorts; zeros when there are none.
func SpreadOf(all []float64) (low, median, high float64) {
	if len(all) == 0 {
		return 0, 0, 0
	}
	slices.Sort(all)
	median = all[len(all)/2]
	if len(all)%2 == 0 {
		median = (median + all[len(all)/2-1]) / 2
	}
	return all[0], median, all[len(all)-1]
}
