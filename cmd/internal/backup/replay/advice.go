package replay

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"troupe/cmd/internal/backup/continuous"
	"troupe/proto"
)

func withLastRestorePoint(err error, chain string, m continuous.RestorePoint) error {
	return fmt.Errorf("%w\n  %s", err, lastRestorePoint(chain, m))
}

// withoutAdvice wraps an error and shows only its first line, which omits any advice on the following lines.
type withoutAdvice struct{ error }

func (e withoutAdvice) Unwrap() error { return e.error }

func (e withoutAdvice) Error() string {
	line, _, _ := strings.Cut(e.error.Error(), "\n")
	return line
}

func lastRestorePoint(chain string, m continuous.RestorePoint) string {
	return fmt.Sprintf("the last moment that can be restored is %v: %s", m, flagsFor(chain, m.Revision))
}

func flagsFor(chain string, revision proto.Revision) string {
	return fmt.Sprintf("--chain %s --to-revision %d", chain, revision)
}

// uncovered returns the error for a target that the backup does not cover. For each timeline, the error names the
// nearest restore points before and after the target.
func uncovered(chains []*continuous.Chain, t Target) error {
	var sides strings.Builder
	for _, series := range continuous.Timelines(chains) {
		spans := spansOf(series)
		for _, s := range slices.Backward(spans) {
			if t.compare(s.To) > 0 {
				fmt.Fprintf(&sides, "\n  the last moment before it is %v: %s", s.To, flagsFor(s.chain.Name, s.To.Revision))
				break
			}
		}
		spans = byStart(spans)
		if i := slices.IndexFunc(spans, func(s span) bool { return t.compare(s.From) < 0 }); i >= 0 {
			s := spans[i]
			fmt.Fprintf(&sides, "\n  the first moment after it is %v: %s", s.From, flagsFor(s.chain.Name, s.From.Revision))
		}
	}
	var faults []error
	for _, c := range chains {
		faults = append(faults, c.ShownFaults()...)
	}
	if len(spansOf(chains)) == 0 {
		sides.WriteString(": there is no usable base in " + chainNames(chains))
	} else if sides.Len() == 0 { // the target time lies inside a span, but only by an untrusted clock
		sides.WriteString("; it has:" + Describe(continuous.Timelines(chains)))
	}
	return errors.Join(append(faults, fmt.Errorf("the backup does not cover %v%s", t, &sides))...)
}

func chainNames(chains []*continuous.Chain) string {
	var names []string
	for _, c := range chains {
		names = append(names, "chain "+c.Name)
	}
	return cmp.Or(strings.Join(names, " or "), "it")
}

func ambiguous(what string, all []continuous.Timeline) error {
	return fmt.Errorf("%s could be in %d different histories; choose one, here with the newest first:%s", what,
		len(all), Describe(all))
}

var originTexts = map[continuous.OriginKind]string{
	continuous.Empty:    "a cluster that was started empty beside an earlier one",
	continuous.Restored: "a cluster that was restored from a backup",
	continuous.Diverged: "a cluster that lacks writes of an earlier chain, as on reverted disks",
	continuous.Running:  "a cluster whose start was not archived",
}

// beganBefore returns a predicate that is true of timelines (each the backup of one cluster) that began before m.
// Describe uses it to distinguish the original cluster from a later cluster that lost its data, since both are recorded
// as bootstrapped without data (continuous.Empty).
func beganBefore(m continuous.RestorePoint) func(continuous.Timeline) bool {
	return func(h continuous.Timeline) bool { return h.Origin().At.Time.Before(m.Time) }
}

// Describe formats timelines for a message. Each timeline gets one line for its origin, and then one line for each of
// its chains, newest first.
func Describe(all []continuous.Timeline) string {
	var list strings.Builder
	for _, h := range all {
		origin := h.Origin()
		text := originTexts[origin.Kind]
		if origin.Kind == continuous.Empty && !slices.ContainsFunc(all, beganBefore(origin.At)) {
			text = "the first cluster, since its founding"
		}
		fmt.Fprintf(&list, "\n  %s", text)
		if origin.At.Index > 0 {
			fmt.Fprintf(&list, ", archived from %v", origin.At)
		}
		for _, c := range slices.SortedStableFunc(slices.Values(h), func(a, b *continuous.Chain) int {
			return cmp.Compare(continuous.Timeline{b}.End().Index, continuous.Timeline{a}.End().Index)
		}) {
			fmt.Fprintf(&list, "\n    --chain %s  (series %s): ", c.Name, cmp.Or(c.Series, "unknown"))
			if n := len(c.Spans); n > 0 {
				fmt.Fprintf(&list, "%v to %v", c.Begins, c.Spans[n-1].To)
			} else {
				list.WriteString("no usable base")
			}
			if len(c.Faults) > 0 {
				fmt.Fprintf(&list, "; %v", c.Faults[0])
			}
		}
	}
	return list.String()
}
