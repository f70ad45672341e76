package planted

import "testing"

// The tests that run the mistakes are in the long tier. This one tells at once when a change has moved their code.
func TestMistakes_FitTheSource(t *testing.T) {
	for _, m := range Mistakes {
		if _, err := Overlay("../../..", t.TempDir(), m.Name); err != nil {
			t.Error(err)
		}
	}
}
