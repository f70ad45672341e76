package recoverycmd

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
)

func TestInParallel_TakesEachStepOnceAndSeveralAtATime(t *testing.T) {
	const atOnce = 4
	var first sync.WaitGroup
	first.Add(atOnce)
	taken := make([]int, 100)
	err := inParallel(t.Context(), atOnce, len(taken), func(i int) error {
		if i < atOnce {
			first.Done()
			first.Wait()
		}
		taken[i]++
		return nil
	})
	if err != nil || slices.Min(taken) != 1 || slices.Max(taken) != 1 {
		t.Errorf("%v, %v", taken, err)
	}
}

func TestInParallel_BeginsNoStepAfterAFailureOrAnInterrupt(t *testing.T) {
	for _, want := range []error{errors.New("refused"), context.Canceled} {
		ctx, interrupt := context.WithCancel(t.Context())
		steps := 0
		err := inParallel(ctx, 1, 10, func(i int) error {
			steps++
			switch {
			case i < 2:
			case errors.Is(want, context.Canceled):
				interrupt()
			default:
				return want
			}
			return nil
		})
		interrupt()
		if steps != 3 || !errors.Is(err, want) {
			t.Errorf("%v: %d steps, %v", want, steps, err)
		}
	}
}

func TestImportsAtOnce_FollowsTheLargestValue(t *testing.T) {
	for size, want := range map[int]int{0: importsAtOnceMax, 8000: 32, 1 << 20: importsAtOnceMin} {
		keys := []importKey{{Key: []byte("a")}, {Key: []byte("b"), Value: make([]byte, size)}}
		if got := importsAtOnce(keys, false); got != want {
			t.Errorf("%d bytes: got %d, want %d", size, got, want)
		}
		if got := importsAtOnce(keys, true); got != importsAtOnceMin {
			t.Errorf("%d bytes, with a password: got %d", size, got)
		}
	}
}
