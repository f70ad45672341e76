package process

import (
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/rs/zerolog"
)

const (
	// FollowPause separates two calls of Memory.Follow.
	FollowPause = time.Second
	// recheckPause is how old the cgroup's limit may be on a member whose memory moves. In FollowPause, a flood could
	// fill a container that has just shrunk.
	recheckPause = 20 * time.Millisecond
	// A change by one part in notableDivisor is logged. What the cgroup holds beside the process varies all the time.
	notableDivisor = 8
)

// Memory keeps the memory limit in step with the container, and Go's limit with that. It is safe for concurrent use.
type Memory struct {
	log     *zerolog.Logger
	current atomic.Pointer[MemoryLimit]

	// back is nil if the collector is left to the operator or a host program. Only MemoryPool.Follow uses it.
	back *memoryBack

	// mu guards the rest.
	mu      sync.Mutex
	cgroup  *cgroup
	facts   memoryFacts
	checked time.Time
	// logged is the limit that the log last named.
	logged *MemoryLimit
}

// SharedMemory returns the Memory of a member inside another program. It changes none of Go's settings.
func SharedMemory(log *zerolog.Logger) *Memory {
	m, _ := newMemory(log, ownCgroup(), true) // what cannot be read sets no limit
	return m
}

// newMemory also returns why the container's limit may be unknown.
func newMemory(log *zerolog.Logger, c *cgroup, shared bool) (*Memory, error) {
	m := &Memory{log: log, cgroup: c,
		facts: memoryFacts{goLimit: debug.SetMemoryLimit(-1), machine: noLimit, shared: shared}}
	err := m.renew()
	m.logged = m.current.Load()
	return m, err
}

// renew reads all facts and publishes the limit. The caller holds mu.
func (m *Memory) renew() error {
	err := m.cgroup.read()
	m.checked = time.Now()
	m.facts.container = m.cgroup.allowance()
	heap := newMeter().read()
	m.facts.live = heap.live + heap.overhead
	if machine, err := memlimit.FromSystem(); err == nil && machine < noLimit {
		m.facts.machine = int64(machine)
	}
	if m.facts.shared {
		m.facts.goLimit = debug.SetMemoryLimit(-1)
	}
	limit := m.facts.limit()
	last := m.current.Swap(&limit)
	if !m.facts.shared && (last == nil || last.steering != limit.steering) {
		debug.SetMemoryLimit(limit.steering)
	}
	if !m.facts.shared && limit.container.limit > 0 && (last == nil || last.container.limit == 0) {
		avoidHugePages(m.cgroup.root)
	}
	return err
}

// Limit returns the limit, after a look at the cgroup's if the last is older than recheckPause. It waits for no other
// caller.
func (m *Memory) Limit() *MemoryLimit {
	if !m.mu.TryLock() {
		return m.current.Load()
	}
	defer m.mu.Unlock()
	if time.Since(m.checked) >= recheckPause {
		m.checked = time.Now()
		if changed, _ := m.cgroup.readLimits(); changed {
			_ = m.renew() // what cannot be read keeps its last value
		}
	}
	return m.current.Load()
}

// Follow reads all facts anew, and logs a notable change. It reports whether that was a fall.
func (m *Memory) Follow() (fallen bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	_ = m.renew() // what cannot be read keeps its last value
	was, now := m.logged, m.current.Load()
	change := now.unshared - was.unshared
	if now.container.limit == was.container.limit && max(change, -change) < was.available/notableDivisor {
		return false
	}
	m.logged = now
	now.describe(m.log.Info()).Msg("the memory limit has changed")
	return change < 0
}

// LeftForCache returns the memory that the process now leaves to the page cache.
func (m *Memory) LeftForCache() int64 { return m.current.Load().leftForCache(newMeter().read()) }

func (l *MemoryLimit) describe(line *zerolog.Event) *zerolog.Event {
	if l.container.limit > 0 {
		line.Int64("container-limit", l.container.limit).Int64("container-held-by-others", l.container.others)
	}
	if l.steering != noLimit {
		line.Str("memory-limit-from", l.source).Int64("memory-limit", l.steering)
	}
	return line
}
