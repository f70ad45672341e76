package parity

import (
	"errors"
	"fmt"
	"slices"

	"troupe/integration/internal/exception"
)

// outcome is the result of one scenario.
type outcome string

const (
	outcomeNoWorse     outcome = "no worse"
	outcomeNotRepeated outcome = "not repeated"
	outcomeWorse       outcome = "WORSE"
	outcomeUncertain   outcome = "uncertain"
	outcomeNotRun      outcome = "NOT RUN"
)

// dropIncomparable takes the rows that say nothing in a scenario out of the comparison.
func (p Pair) dropIncomparable(s *Scenario, isFixed bool, exceptionsUsed *exception.Tally) {
	drop := func(e exception.Exception, rows ...Row) {
		for _, row := range rows {
			exceptionsUsed.If(e, slices.Contains(p.Worse(), row))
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

// compare returns the verdict on the runs of one scenario, and the rows that differed.
func compare(pairs []Pair, exceptionsUsed *exception.Tally) (outcome, []Row) {
	rows := pairs[0].worse(exceptionsUsed)
	last := pairs[len(pairs)-1]
	switch repeated := Repeated(pairs); {
	case slices.ContainsFunc(pairs, Pair.brokeGuarantee):
		return outcomeWorse, []Row{Violations}
	case len(repeated) > 0:
		return outcomeWorse, repeated
	case exceptionsUsed.If(busyMachine, last.Troupe.Starved || last.Etcd.Starved || last.Troupe.Unfinished):
		return outcomeUncertain, rows
	case exceptionsUsed.If(notRepeated, len(rows) > 0):
		return outcomeNotRepeated, rows
	}
	return outcomeNoWorse, nil
}

// outcomes counts the scenarios of a campaign.
type outcomes map[outcome]int

func (v outcomes) String() string {
	return fmt.Sprintf("%d no worse, %d with a difference that did not repeat, %d worse, "+
		"%d uncertain because the machine was too busy, %d not run",
		v[outcomeNoWorse], v[outcomeNotRepeated], v[outcomeWorse], v[outcomeUncertain], v[outcomeNotRun])
}

// requireCompared fails for a campaign that has shown nothing.
func (v outcomes) requireCompared() error {
	if v[outcomeNoWorse]+v[outcomeNotRepeated]+v[outcomeWorse] == 0 {
		return errors.New("no scenario could be judged; if the machine was too busy, leave it idle or lower parallel")
	}
	return nil
}
