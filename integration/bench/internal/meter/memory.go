package meter

import (
	"cmp"
	"sync"
)

// Memory is resident memory in MiB. Servers are compared by the anonymous part: the kernel can drop mapped pages.
type Memory struct{ Anonymous, Mapped float64 }

// ReadMemory returns the sum over the processes.
func ReadMemory(pids ...int) (Memory, error) {
	var sum Memory
	for _, pid := range pids {
		anonymous, errAnonymous := AnonymousMemory(pid)
		mapped, errMapped := MappedMemory(pid)
		if err := cmp.Or(errAnonymous, errMapped); err != nil {
			return Memory{}, err
		}
		sum.Anonymous += anonymous
		sum.Mapped += mapped
	}
	return sum, nil
}

// MemoryWatch samples ReadMemory, because the kernel keeps no high-water mark of either part.
type MemoryWatch struct {
	// Stop ends the sampling. It may be called more than once.
	Stop func()
	peak Memory
	err  error
}

// WatchMemory starts sampling.
func WatchMemory(pids ...int) *MemoryWatch {
	w := &MemoryWatch{}
	sample := func() {
		now, err := ReadMemory(pids...)
		w.peak.Anonymous = max(w.peak.Anonymous, now.Anonymous)
		w.peak.Mapped = max(w.peak.Mapped, now.Mapped)
		w.err = cmp.Or(w.err, err)
	}
	sample()
	w.Stop = sync.OnceFunc(Repeat(sample))
	return w
}

// Peak ends the sampling, and returns the highest value of each part.
func (w *MemoryWatch) Peak() (Memory, error) {
	w.Stop()
	return w.peak, w.err
}
