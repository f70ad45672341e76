package injected

import (
	"slices"
	"testing"

	"troupe/integration/internal/history"
)

// The tests that run the mistakes are in the long tier. This one tells at once when a change has moved their code.
func TestMistakes_FitTheSource(t *testing.T) {
	for _, m := range slices.Concat(Mistakes, unseen) {
		if _, err := Overlay("../../..", t.TempDir(), m.Name); err != nil {
			t.Error(err)
		}
	}
}

func TestMistakes_BreakEveryGuarantee(t *testing.T) {
	for _, guarantee := range history.Guarantees {
		if !slices.ContainsFunc(Mistakes, func(m Mistake) bool { return m.Breaks == guarantee }) {
			t.Errorf("no mistake breaks %q", guarantee)
		}
	}
}
