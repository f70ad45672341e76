//go:build long

package guarantees

import (
	"slices"
	"testing"

	"troupe/integration/harness"
	"troupe/integration/internal/history"
	"troupe/integration/internal/planted"
)

// plantedRounds bounds how often each fault is tried against one mistake.
const plantedRounds = 4

// TestPlantedMistakes runs the campaign on a daemon with one mistake, until the checker finds the guarantee broken.
func TestPlantedMistakes(t *testing.T) {
	for _, mistake := range planted.Mistakes {
		t.Run(mistake.Name, func(t *testing.T) {
			program, err := harness.BuildWithMistake(mistake.Name)
			if err != nil {
				t.Fatal(err)
			}
			c := prepare(t, harness.Troupe)
			for _, m := range c.Members {
				m.UseProgram(program)
			}
			r := start(t, c, *seed)
			round := faults
			if mistake.Breaks == history.LeaseEnds || mistake.Breaks == history.WaiterLeaves {
				round = []fault{calm}
			}
			for _, f := range slices.Repeat(round, plantedRounds) {
				r.inject(f)
				if found := r.load.History.Check().Of(mistake.Breaks); len(found) > 0 {
					t.Log(found[0])
					return
				}
			}
			t.Errorf("%q seems to hold", mistake.Breaks)
		})
	}
}
