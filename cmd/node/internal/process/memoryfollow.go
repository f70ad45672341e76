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
	// FollowPause is the interval between two calls of Memory.Follow.
	FollowPause = time.Second
	// recheckPause is how long Memory.Limit caches the cgroup's limit. It is much shorter than FollowPause, because within
	// FollowPause a flood of requests could fill a container whose limit has just been lowered.
	recheckPause = 20 * time.Millisecond
	// Follow logs a change of the usable memory only if it is at least 1/notableDivisor of the total, or if the
	// container's limit itself has changed. The cgroup's usage apart from this process fluctuates all the time.
	notableDivisor = 8
)

// Memory tracks the container's memory limit, derives a MemoryLimit from it, and sets the Go runtime's memory limit
// accordingly. It is safe for concurrent use.
type Memory struct {
	log     *zerolog.Logger
	current atomic.Pointer[MemoryLimit]

	// back decides when an idle member returns memory to the system. It is nil if the operator (with GOGC) or a host
	// program controls the garbage collector. Only MemoryPool.Follow uses it.
	back *memoryBack

	// mu guards the fields below.
	mu      sync.Mutex
	cgroup  *cgroup
	facts   memoryFacts
	checked time.Time
	// logged is the limit that was last written to the log.
	logged *MemoryLimit
}

// SharedMemory returns the Memory for a member that is embedded in another program. It changes no setting of the Go
// runtime.
func SharedMemory(log *zerolog.Logger) *Memory {
	m, _ := newMemory(log, ownCgroup(), true) // a limit that cannot be read counts as no limit
	return m
}

// newMemory always returns a usable Memory. An error means that the container's limit may be unknown.
func newMemory(log *zerolog.Logger, c *cgroup, shared bool) (*Memory, error) {
	m := &Memory{log: log, cgroup: c,
		facts: memoryFacts{goLimit: debug.SetMemoryLimit(-1), machine: noLimit, shared: shared}}
	err := m.renew()
	m.logged = m.current.Load()
	return m, err
}

// renew reads the cgroup, the heap's size and the machine's size again, and stores the resulting limit in m.current.
// The caller holds mu.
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

// Limit returns the current memory limit. It first reads the cgroup's limit again if the last reading is older than
// recheckPause. If another goroutine holds the lock, Limit returns the cached limit instead of waiting.
func (m *Memory) Limit() *MemoryLimit {
	if !m.mu.TryLock() {
		return m.current.Load()
	}
	defer m.mu.Unlock()
	if time.Since(m.checked) >= recheckPause {
		m.checked = time.Now()
		if changed, _ := m.cgroup.readLimits(); changed {
			_ = m.renew() // a value that cannot be read stays unchanged
		}
	}
	return m.current.Load()
}

// Follow recomputes the memory limit, and logs it if it has changed notably. It reports whether such a change has
// lowered the limit.
func (m *Memory) Follow() (fallen bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	_ = m.renew() // a value that cannot be read stays unchanged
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
