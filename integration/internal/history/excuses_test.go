package history

import (
	"os"
	"testing"
)

func TestExcuses_QuoteTheirLimits(t *testing.T) {
	if err := excuses.CheckQuotes(os.DirFS("../../..")); err != nil {
		t.Error(err)
	}
}

func TestVerdict_CountsAnExcuseInPlaceOfTheViolation(t *testing.T) {
	for ready, want := range map[string]int{"m1": 0, "m2": 1} {
		s := newScript()
		waiterStays(s, ready)
		verdict := check(&s.history)
		if verdict.Excused.Uses()[memberGone] != want || len(verdict.Of(WaiterLeaves)) != 1-want {
			t.Errorf("while %s is ready: %v", ready, verdict)
		}
	}
}
