package parity

import (
	"os"
	"strings"
	"testing"

	"troupe/integration/internal/exception"
)

func TestExceptions_QuoteTheirLimits(t *testing.T) {
	if err := exceptions.CheckQuotes(os.DirFS("../../..")); err != nil {
		t.Error(err)
	}
}

func TestOutcomes_ACampaignThatComparesNothingFails(t *testing.T) {
	var exceptionsUsed exception.Tally
	all := outcomes{outcomeNotRun: 1}
	for _, starved := range []bool{true, true, false} {
		p := pair(values{Elections: 0}, values{Elections: 0})
		p.Etcd.Starved = starved
		v, _ := compare([]Pair{p}, &exceptionsUsed)
		all[v]++
		if err := all.requireCompared(); (err != nil) != starved {
			t.Errorf("%v: %v", all, err)
		}
	}
	if exceptionsUsed.Uses()[busyMachine] != 2 {
		t.Error(&exceptionsUsed)
	}
}

func TestCompare_CountsOnlyExceptionsThatHideADifference(t *testing.T) {
	var exceptionsUsed exception.Tally
	p := pair(values{ReadLatency: 900, WriteLatency: 5}, values{ReadLatency: 5, WriteLatency: 5})
	p.dropIncomparable(&Scenario{}, true, &exceptionsUsed)
	if v, _ := compare([]Pair{p}, &exceptionsUsed); v != outcomeNoWorse || exceptionsUsed.Uses()[failuresOnly] != 1 {
		t.Errorf("%s; %v", v, &exceptionsUsed)
	}
}

func TestCompare_AllowsNoBrokenGuarantee(t *testing.T) {
	healthy := pair(values{Violations: 0}, values{Violations: 0})
	slow := pair(values{ReadLatency: 900}, values{ReadLatency: 5})
	broken := pair(values{Violations: 1, ReadLatency: 900}, values{Violations: 0, ReadLatency: 5})
	broken.Troupe.Reasons = map[Row]map[string]int{Violations: {"a write is lost": 1}}
	starved := broken
	starved.Troupe.Starved = true
	for name, pairs := range map[string][]Pair{
		"once":              {broken},
		"not repeated":      {broken, healthy},
		"only in a repeat":  {slow, broken},
		"on a busy machine": {starved},
	} {
		v, rows := compare(pairs, new(exception.Tally))
		if v != outcomeWorse || !strings.Contains(Describe(pairs, rows), "a write is lost") {
			t.Errorf("%s: %s%s", name, v, Describe(pairs, rows))
		}
		if needsRepeat(pairs, 2) {
			t.Errorf("%s: the scenario would run again", name)
		}
	}
	if !needsRepeat([]Pair{slow, slow}, 2) || needsRepeat([]Pair{slow, slow, slow}, 2) {
		t.Error("another difference must be seen three times")
	}
}
