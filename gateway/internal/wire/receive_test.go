package wire

import (
	"testing"
	"time"
)

func TestNextStep_DoublesWhileStepsAreQuickAndHalvesDownToAFrame(t *testing.T) {
	for _, c := range []struct {
		step int
		took time.Duration
		want int
	}{
		{frameBytes, 0, 2 * frameBytes},
		{4 << 20, quickStep - 1, 8 << 20},
		{4 << 20, quickStep, 2 << 20},
		{2 * frameBytes, time.Hour, frameBytes},
		{frameBytes, time.Hour, frameBytes},
	} {
		if got := nextStep(c.step, c.took); got != c.want {
			t.Errorf("after %d bytes in %v come %d, want %d", c.step, c.took, got, c.want)
		}
	}
}

// An upload whose step takes some seconds counts as stalled.
func TestNextStep_StaysShortInTimeOnAnyLink(t *testing.T) {
	for _, bytesPerSecond := range []int{frameBytes, 100_000, 250_000, 10 << 20, 1 << 30} {
		step := frameBytes
		for range 100 {
			took := time.Duration(step) * time.Second / time.Duration(bytesPerSecond)
			if took > 2*quickStep {
				t.Fatalf("at %d bytes a second a step takes %v", bytesPerSecond, took)
			}
			step = nextStep(step, took)
		}
		if step < bytesPerSecond/4 {
			t.Errorf("at %d bytes a second a step has only %d", bytesPerSecond, step)
		}
	}
}
