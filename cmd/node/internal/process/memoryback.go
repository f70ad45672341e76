package process

import (
	"os"
	"runtime"
	"runtime/debug"
	"time"
)

// A member that has nothing to do collects every two minutes only, and gives hardly any pages back: after a load, or a
// start, which reads the whole index, it holds as much garbage as it holds data, and the pages behind both. So when it
// has been calm for a while and holds much more than is alive, it collects once and gives the pages to the system.
//
// The while is long, because the next load has to take every page anew. Giving them back after a few seconds costs
// 14 to 24 % more CPU for loads of a second with pauses of five between them, where a page fault takes 13 us; after
// half a minute of calm it is paid once.
const (
	// A member is calm after calmLooks in a row that each found less than calmBytes allocated, which is about 200 writes.
	calmLooks = int(30 * time.Second / FollowPause)
	calmBytes = 2 << 20
	// excessBytesMin is how much more than the live heap is worth a collection.
	excessBytesMin = 64 << 20
)

// memoryBack decides when memory is given back: at most once in each calm period.
type memoryBack struct {
	calm      int
	allocated int64
}

func (b *memoryBack) due(m measurement) bool {
	b.calm++
	if m.allocated-b.allocated > calmBytes {
		b.calm = 0
	}
	b.allocated = m.allocated
	return b.calm == calmLooks && m.objects+m.gaps+m.free-m.live > excessBytesMin
}

// giveBack returns garbage and free pages to the system when the member has become calm, or when they exceed a limit
// that has fallen. Go would wait with that until the member allocates again.
func (m *Memory) giveBack(fallen bool) {
	heap := newMeter().read()
	calm := m.back != nil && m.back.due(heap)
	exceeded := fallen && !m.facts.shared && heap.inUse()+heap.free > m.current.Load().steering
	if calm || exceeded {
		debug.FreeOSMemory()
	}
}

// ForgetStart collects once, behind what comes next, when the start is over. It leaves alone what the operator has set
// by GOGC.
//
// A collection that runs while the start reads the index takes all that is allocated meanwhile for alive: 569 MiB of
// 220 with a million keys. Until the next one, which comes after two minutes or when the heap has grown to twice as
// much, nothing would seem worth giving back.
func ForgetStart() {
	if os.Getenv("GOGC") == "" {
		go runtime.GC()
	}
}
