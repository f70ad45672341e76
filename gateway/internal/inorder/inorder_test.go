package inorder

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// run makes n calls on one stream. The earlier of two neighbours takes longer.
func run(budget *Budget, n, failing int) (sent []int, failures int, err error) {
	send := func(i int, _ time.Duration) error { sent = append(sent, i); return nil }
	calls := New(budget, send, func(error) { failures++ })
	for i := 0; i < n && err == nil; i++ {
		err = calls.Do(func() (int, error) {
			time.Sleep(time.Second - time.Duration(i%2)*time.Millisecond)
			if i == failing {
				return 0, errors.ErrUnsupported
			}
			return i, nil
		})
	}
	err = errors.Join(err, calls.Wait())
	return sent, failures, err
}

func TestCalls_OverlapWithinTheirBounds(t *testing.T) {
	for name, c := range map[string]struct {
		calls, usedByOthers int
		took                time.Duration
	}{
		"the first call shows that they are slow": {1 + streamCallsMax, 0, 2 * time.Second},
		"the stream's bound":                      {1 + 2*streamCallsMax, 0, 3 * time.Second},
		"little budget":                           {21, callsMax - 10, 3 * time.Second},
		"no budget":                               {5, callsMax, 5 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var budget Budget
				budget.used.Store(int64(c.usedByOthers))
				began := time.Now()
				sent, _, err := run(&budget, c.calls, -1)
				if took := time.Since(began).Round(time.Second); err != nil || took != c.took {
					t.Errorf("took %v, want %v: %v", took, c.took, err)
				}
				if len(sent) != c.calls || !slices.IsSorted(sent) || budget.used.Load() != int64(c.usedByOthers) {
					t.Errorf("%d results, sorted: %t; budget: %d", len(sent), slices.IsSorted(sent), budget.used.Load())
				}
			})
		})
	}
}

func TestCalls_AnErrorFollowsEarlierResultsAndEndsTheStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sent, failures, err := run(new(Budget), 10, 3)
		if !slices.Equal(sent, []int{0, 1, 2}) || failures != 1 || !errors.Is(err, errors.ErrUnsupported) {
			t.Errorf("sent %v, %d failures, error %v", sent, failures, err)
		}
	})
}

func TestCalls_SayHowLongAResultHasWaited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var held []time.Duration
		calls := New(new(Budget), func(_ int, d time.Duration) error { held = append(held, d); return nil }, nil)
		var err error
		for _, took := range []time.Duration{time.Second, 9 * time.Second, 2 * time.Second} {
			err = errors.Join(err, calls.Do(func() (int, error) { time.Sleep(took); return 0, nil }))
		}
		if err = errors.Join(err, calls.Wait()); err != nil || !slices.Equal(held, []time.Duration{0, 0, 7 * time.Second}) {
			t.Errorf("held for %v: %v", held, err)
		}
	})
}
