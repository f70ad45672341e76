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

func TestVerdict_ExcusesOnlyTheWrongHeadersOfAForeignMember(t *testing.T) {
	for header, want := range map[int64]int{2: 0, 3: 1} {
		s := newScript()
		s.assume(Foreign, "")
		firstOfTwoUnder(s, header)
		verdict := check(&s.history)
		if verdict.Excused.Uses()[foreignHeader] != want || len(verdict.Of(WatchHeaders)) != 0 {
			t.Errorf("header %d: %v", header, verdict)
		}
	}
}
