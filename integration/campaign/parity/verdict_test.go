package parity

import (
	"os"
	"testing"

	"troupe/integration/internal/excuse"
)

func TestExcuses_QuoteTheirLimits(t *testing.T) {
	if err := excuses.CheckQuotes(os.DirFS("../../..")); err != nil {
		t.Error(err)
	}
}

func TestVerdicts_ACampaignThatJudgesNothingFails(t *testing.T) {
	var excused excuse.Tally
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
	var excused excuse.Tally
	p := pair(values{ReadLatency: 900, WriteLatency: 5}, values{ReadLatency: 5, WriteLatency: 5})
	p.dropIncomparable(&Scenario{}, true, &excused)
	if v, _ := judge([]Pair{p}, &excused); v != verdictNoWorse || excused.Uses()[failuresOnly] != 1 {
		t.Errorf("%s; %v", v, &excused)
	}
}
