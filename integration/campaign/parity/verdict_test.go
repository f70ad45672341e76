package parity

import (
	"os"
	"strings"
	"testing"

	"troupe/integration/internal/exception"
)

func TestExcuses_QuoteTheirLimits(t *testing.T) {
	if err := excuses.CheckQuotes(os.DirFS("../../..")); err != nil {
		t.Error(err)
	}
}

func TestVerdicts_ACampaignThatJudgesNothingFails(t *testing.T) {
	var excused exception.Tally
	all := verdicts{verdictNotRun: 1}
	for _, starved := range []bool{true, true, false} {
		p := pair(values{Elections: 0}, values{Elections: 0})
		p.Etcd.Starved = starved
		v, _ := judge([]Pair{p}, &excused)
		all[v]++
		if err := all.requireJudged(); (err != nil) != starved {
			t.Errorf("%v: %v", all, err)
		}
	}
	if excused.Uses()[busyMachine] != 2 {
		t.Error(&excused)
	}
}

func TestJudge_CountsOnlyExcusesThatHideADifference(t *testing.T) {
	var excused exception.Tally
	p := pair(values{ReadLatency: 900, WriteLatency: 5}, values{ReadLatency: 5, WriteLatency: 5})
	p.dropIncomparable(&Scenario{}, true, &excused)
	if v, _ := judge([]Pair{p}, &excused); v != verdictNoWorse || excused.Uses()[failuresOnly] != 1 {
		t.Errorf("%s; %v", v, &excused)
	}
}

func TestJudge_ExcusesNoBrokenGuarantee(t *testing.T) {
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
		v, rows := judge(pairs, new(exception.Tally))
		if v != verdictWorse || !strings.Contains(Describe(pairs, rows), "a write is lost") {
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
