package parity

import (
	"errors"
	"fmt"
	"slices"

	"troupe/integration/internal/exception"
)

// verdict is the result of one scenario.
type verdict string

const (
	verdictNoWorse     verdict = "no worse"
	verdictNotRepeated verdict = "not repeated"
	verdictWorse       verdict = "WORSE"
	verdictUncertain   verdict = "uncertain"
	verdictNotRun      verdict = "NOT RUN"
)

// dropIncomparable takes the rows that say nothing in a scenario out of the comparison.
func (p Pair) dropIncomparable(s *Scenario, isFixed bool, excused *exception.Tally) {
	drop := func(e exception.Excuse, rows ...Row) {
		for _, row := range rows {
			excused.If(e, slices.Contains(p.Worse(), row))
			delete(p.Etcd.Values, row)
		}
	}
	drop(busyCrowd, s.Incomparable()...)
	if isFixed {
		drop(failuresOnly, WriteLatency, ReadLatency, UntilReady, Recovery, PeerBytes, PeakDisk)
	}
}

// brokeGuarantee reports whether troupe has broken a guarantee. Neither chance, nor a busy machine, nor etcd's result
// excuses that.
func (p Pair) brokeGuarantee() bool { return p.Troupe.Values[Violations] > 0 }

// needsRepeat reports whether the runs of a scenario so far leave its verdict open.
func needsRepeat(pairs []Pair, repeats int) bool {
	if len(pairs) == 0 {
		return true
	}
	return len(pairs) <= repeats && len(Repeated(pairs)) > 0 && !slices.ContainsFunc(pairs, Pair.brokeGuarantee)
}

// judge returns the verdict on the runs of one scenario, and the rows that differed.
func judge(pairs []Pair, excused *exception.Tally) (verdict, []Row) {
	rows := pairs[0].worse(excused)
	last := pairs[len(pairs)-1]
	switch repeated := Repeated(pairs); {
	case slices.ContainsFunc(pairs, Pair.brokeGuarantee):
		return verdictWorse, []Row{Violations}
	case len(repeated) > 0:
		return verdictWorse, repeated
	case excused.If(busyMachine, last.Troupe.Starved || last.Etcd.Starved || last.Troupe.Unfinished):
		return verdictUncertain, rows
	case excused.If(notRepeated, len(rows) > 0):
		return verdictNotRepeated, rows
	}
	return verdictNoWorse, nil
}

// verdicts counts the scenarios of a campaign.
type verdicts map[verdict]int

func (v verdicts) String() string {
	return fmt.Sprintf("%d no worse, %d with a difference that did not repeat, %d worse, "+
		"%d uncertain because the machine was too busy, %d not run",
		v[verdictNoWorse], v[verdictNotRepeated], v[verdictWorse], v[verdictUncertain], v[verdictNotRun])
}

// requireJudged fails for a campaign that has shown nothing.
func (v verdicts) requireJudged() error {
	if v[verdictNoWorse]+v[verdictNotRepeated]+v[verdictWorse] == 0 {
		return errors.New("no scenario could be judged; if the machine was too busy, leave it idle or lower parallel")
	}
	return nil
}
