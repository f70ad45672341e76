package process

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"time"

	"troupe/actors"
)

// A member that has nothing to do collects every two minutes only, and gives hardly any pages back: after a load, or a
// start, which reads the whole index, it holds as much garbage as it holds data, and the pages behind both. So when it
// has been calm for a while and holds much more than is alive, it collects once and gives the pages to the system.
//
// The while is long, because the next load has to take every page anew. Giving them back after a few seconds costs
// 14 to 24 % more CPU for loads of a second with pauses of five between them, where a page fault takes 13 us; after
// half a minute of calm it is paid once.
const (
	// memoryLook is how often it looks, memoryCalmAfter for how long all looks have to be calm: fewer bytes
	// allocated in a second than memoryCalmRate, which is about 100 writes. A member that works uses its pages again,
	// however little CPU that takes.
	memoryLook      = 2 * time.Second
	memoryCalmAfter = 30 * time.Second
	memoryCalmRate  = 1 << 20
	// memoryExcessMin and memoryExcessShare are how much more than the live heap is worth a collection: 64 MiB, or a
	// quarter of a large heap.
	memoryExcessMin   = 64 << 20
	memoryExcessShare = 4
	// memoryGrowthMin is how much more must have come together since the last time: what fragmentation holds cannot be
	// given back, and is not tried for again and again.
	memoryGrowthMin = 32 << 20
)

// heldMemory is what a look finds.
type heldMemory struct {
	// live is what the last collection found alive, held what the heap holds of the system's memory.
	live, held uint64
	// allocated is the size of the objects made in the period since the last look.
	allocated uint64
	period    time.Duration
}

// memoryBack decides when memory is given back. It is a pure core.
type memoryBack struct {
	calm time.Duration
	left uint64 // what was held beyond the live heap after the last time
}

// due takes a look and says whether memory should be given back now.
func (b *memoryBack) due(h heldMemory) bool {
	b.calm += h.period
	if float64(h.allocated) > memoryCalmRate*h.period.Seconds() {
		b.calm = 0
	}
	excess := h.held - min(h.live, h.held)
	b.left = min(b.left, excess)
	return b.calm >= memoryCalmAfter && excess > max(memoryExcessMin, h.live/memoryExcessShare) &&
		excess > b.left+memoryGrowthMin
}

// done notes what is still held after memory was given back.
func (b *memoryBack) done(h heldMemory) { b.left, b.calm = h.held-min(h.live, h.held), 0 }

// GiveMemoryBack looks until ctx ends. It leaves alone what the operator has set by GOGC.
func GiveMemoryBack(ctx context.Context) {
	if os.Getenv("GOGC") != "" {
		return
	}
	go func() {
		var b memoryBack
		m := newMemoryMeter()
		for actors.Pause(ctx, memoryLook) == nil {
			if b.due(m.read()) {
				debug.FreeOSMemory()
				b.done(m.read())
			}
		}
	}()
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

// memoryMeter reads what the heap holds, and what has been allocated since the last look.
type memoryMeter struct {
	meter     *meter
	at        time.Time
	allocated int64
}

func newMemoryMeter() *memoryMeter {
	m := &memoryMeter{meter: newMeter()}
	m.read()
	return m
}

func (m *memoryMeter) read() heldMemory {
	now, heap := time.Now(), m.meter.read()
	h := heldMemory{live: uint64(heap.live), held: uint64(heap.objects + heap.gaps + heap.free),
		allocated: uint64(heap.allocated - m.allocated), period: now.Sub(m.at)}
	m.at = now
	m.allocated = heap.allocated
	return h
}
