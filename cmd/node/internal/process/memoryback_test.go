package process

import (
	"runtime"
	"testing"
	"time"
)

const mebibyte = 1 << 20

func TestMemoryBack_IsDueOnceInEachCalmPeriod(t *testing.T) {
	for name, c := range map[string]struct {
		garbage          int64
		burstEvery, want int
	}{
		"one burst":                       {200, 600, 1},
		"a burst every minute":            {200, 60, 10},
		"bursts that use the pages again": {200, 15, 0},
		"a small heap may hold its slack": {40, 600, 0},
	} {
		var b memoryBack
		heap := measurement{live: 50 * mebibyte, objects: (50 + c.garbage) * mebibyte}
		times := 0
		for second := range 600 {
			heap.allocated += calmBytes / 2
			if second%c.burstEvery == 0 {
				heap.allocated += 100 * mebibyte
			}
			if b.due(heap) {
				times++
			}
		}
		if times != c.want {
			t.Errorf("%s: due %d times, want %d", name, times, c.want)
		}
	}
}

// TestMemoryBack_CollectsAfterTheStart: whatever the last collection found alive.
func TestMemoryBack_CollectsAfterTheStart(t *testing.T) {
	t.Setenv("GOGC", "")
	forced := func() uint32 {
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return m.NumForcedGC
	}
	before := forced()
	ForgetStart()
	for end := time.Now().Add(30 * time.Second); forced() == before; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("nothing was collected")
		}
	}
}
