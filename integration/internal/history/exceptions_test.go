package history

import (
	"os"
	"testing"
)

func TestExceptions_QuoteTheirLimits(t *testing.T) {
	if err := exceptions.CheckQuotes(os.DirFS("../../..")); err != nil {
		t.Error(err)
	}
}

func TestResult_CountsAnExceptionInPlaceOfTheViolation(t *testing.T) {
	for ready, want := range map[string]int{"m1": 0, "m2": 1} {
		s := newScript()
		waiterStays(s, ready)
		result := check(&s.history)
		if result.ExceptionsUsed.Uses()[memberGone] != want || len(result.Of(WaiterLeaves)) != 1-want {
			t.Errorf("while %s is ready: %v", ready, result)
		}
	}
}

func TestResult_AllowsOnlyTheWrongHeadersOfAForeignMember(t *testing.T) {
	for header, want := range map[int64]int{2: 0, 3: 1} {
		s := newScript()
		s.assume(Foreign, "")
		firstOfTwoUnder(s, header)
		result := check(&s.history)
		if result.ExceptionsUsed.Uses()[foreignHeader] != want || len(result.Of(WatchHeaders)) != 0 {
			t.Errorf("header %d: %v", header, result)
		}
	}
}
