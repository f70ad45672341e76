package process

import (
	"context"
	"runtime"
	"runtime/metrics"
)

// measurement holds the Go runtime's memory statistics at one point in time.
type measurement struct {
	// collections counts the garbage collections. live is the size of the heap objects that the last collection found in
	// use.
	collections, live int64
	// objects is the current size of all heap objects, including garbage. allocated is the total size of all objects that
	// were ever allocated.
	objects, allocated int64
	// gaps is the size of the free slots between objects. free is the size of the empty pages that have not been returned
	// to the system.
	gaps, free int64
	// overhead is all memory outside the heap: goroutine stacks and the runtime's own data structures.
	overhead int64
}

// inUse is the memory that the runtime cannot give back without a collection.
func (m measurement) inUse() int64 { return m.objects + m.gaps + m.overhead }

// meter takes measurements, each in about a microsecond. It is for one goroutine at a time.
type meter [8]metrics.Sample

func newMeter() *meter {
	return &meter{
		{Name: "/gc/cycles/total:gc-cycles"}, {Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/gc/heap/allocs:bytes"}, {Name: "/memory/classes/heap/unused:bytes"},
		{Name: "/memory/classes/heap/free:bytes"}, {Name: "/memory/classes/heap/released:bytes"},
		{Name: "/memory/classes/total:bytes"},
	}
}

func (t *meter) read() measurement {
	metrics.Read(t[:])
	var m measurement
	var released, total int64
	fields := [...]*int64{&m.collections, &m.live, &m.objects, &m.allocated, &m.gaps, &m.free, &released, &total}
	for i, to := range fields {
		*to = int64(t[i].Value.Uint64())
	}
	m.overhead = total - released - m.free - m.gaps - m.objects
	return m
}

// collectionMark is allocated and dropped at once, so that its cleanup function runs after the next garbage collection.
type collectionMark struct{ _ [16]byte }

// afterEachCollection calls f some time after each garbage collection, until ctx ends.
func afterEachCollection(ctx context.Context, f func()) {
	runtime.AddCleanup(&collectionMark{}, func(struct{}) {
		if ctx.Err() == nil {
			f()
			afterEachCollection(ctx, f)
		}
	}, struct{}{})
}
