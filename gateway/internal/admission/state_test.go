package admission

import (
	"errors"
	"testing"
)

// filledMemory has a state of at most 120 MiB. Remeasure finds that freed bytes of it are gone.
type filledMemory struct {
	fixedMemory
	bytes, freed int64
}

func (m *filledMemory) State() (bytes, bound int64) { return m.bytes, 120 * mib }
func (m *filledMemory) Unused() int64               { return 130*mib - m.bytes }
func (m *filledMemory) Remeasure()                  { m.bytes -= m.freed }

func TestState_WatchesAreRefusedBeforeWrites(t *testing.T) {
	for _, c := range []struct {
		bytes, freed int64
		watch, write error
	}{
		{109, 0, nil, nil},
		{110, 0, ErrMemoryFull, nil},
		{120, 0, ErrMemoryFull, ErrMemoryFull},
		{120, 50, nil, nil},
	} {
		g := newGateway(Config{Memory: &filledMemory{gib, c.bytes * mib, c.freed * mib}})
		if watch, write := g.AdmitWatch(), g.AdmitGrowth(); !errors.Is(watch, c.watch) || !errors.Is(write, c.write) {
			t.Errorf("%+v: a watch gets %v, and a write %v", c, watch, write)
		}
	}
}

func TestBacks_OnlyWhatTheMemberLeaves(t *testing.T) {
	for _, c := range []struct {
		bytes, freed int64
		want         bool
	}{{30, 0, true}, {31, 0, false}, {120, 90, true}} {
		g := newGateway(Config{Memory: &filledMemory{gib, c.bytes * mib, c.freed * mib}})
		if g.Backs(100*mib) != c.want {
			t.Errorf("want %+v", c)
		}
	}
}
