package process

// The sources of a memory limit, as the log names them.
const (
	fromGo        = "GOMEMLIMIT"
	fromContainer = "cgroup"
	fromMachine   = "machine"
)

// availableMin is the memory that the process assumes to be available, however full its cgroup is. The process cannot
// run with less.
const availableMin = 32 << 20

const (
	// stateHeadroom is the memory that keys, leases and watches must leave free, in addition to the share of the limit
	// that is kept free for uncollected garbage (see garbageDivisor). It is needed for client calls, for the deletions
	// that free memory again, and for growth that only the next garbage collection will measure.
	stateHeadroom = 16 << 20
	// stateMaxMin is the lowest value of MemoryLimit.stateMax. Queues count as the member's own memory, so without this
	// minimum, full queues alone would exceed stateMax in a tiny container.
	stateMaxMin = 64 << 20
)

// memoryFacts are the inputs from which a MemoryLimit is computed.
type memoryFacts struct {
	// goLimit is GOMEMLIMIT, or the limit that a host program has set. machine is the size of the machine's memory. Each
	// is noLimit if there is no such limit.
	goLimit, machine int64
	container        allowance
	// live is the memory that the process had in use at the last garbage collection.
	live int64
	// shared is true if the member is embedded in a host program, which controls the garbage collector.
	shared bool
}

// MemoryLimit describes how much memory the process may currently use, in bytes. Its limits are noLimit if no limit is
// known.
type MemoryLimit struct {
	// steering is the soft limit, which is the lowest of all limits. It determines when garbage is collected and how much
	// memory caches may borrow. source names where the limit comes from.
	steering int64
	source   string
	// enforced is the hard limit: the share of the container's or machine's memory (the field available) that the process
	// may use. Clients are rejected only because of this limit. It ignores GOMEMLIMIT, because exceeding that does not get
	// the process killed. It also ignores other processes, because they may shrink or be swapped out.
	enforced int64
	// capacityMax is the upper bound of the memory that clients may hold, even if the container holds nothing else.
	capacityMax int64
	// stateMax limits the member's own memory, which consists mostly of the key index, leases, watches and queues.
	stateMax int64
	// available is the memory that the container and the machine allow, minus the cgroup's pinned memory. unshared also
	// excludes the memory of other processes in the cgroup.
	available, unshared int64
	container           allowance
}

func usable(bytes int64) int64 {
	if bytes == noLimit {
		return noLimit
	}
	return int64(float64(bytes) * memoryLimitShare)
}

func (f memoryFacts) limit() MemoryLimit {
	l := MemoryLimit{source: fromMachine, available: f.machine, unshared: f.machine, container: f.container}
	whole := f.machine
	if f.container.limit > 0 && f.container.limit < f.machine {
		whole = f.container.limit
		l.source = fromContainer
		l.available = max(whole-f.container.pinned, min(whole, availableMin))
		l.unshared = whole - f.container.others
	}
	l.enforced = usable(l.available)
	l.capacityMax = usable(whole)
	// The host program has set no tighter limit for Go, so by default the heap grows to twice the live data.
	if f.shared && f.goLimit >= whole {
		l.enforced /= 2
		l.capacityMax /= 2
	}
	l.stateMax = max(l.enforced-l.enforced/garbageDivisor-stateHeadroom, stateMaxMin)
	if f.shared { // the host program's heap cannot be measured separately from the member's
		l.stateMax = noLimit
	}
	// The soft limit shrinks when other processes in the cgroup grow, but they cannot push it below the live memory plus a
	// quarter. With swap, another process could otherwise take all that the member gives up, and a member without space
	// for garbage would do nothing but collect.
	l.steering = min(max(usable(l.unshared), f.live+f.live/4, availableMin), l.enforced)
	if f.goLimit <= l.steering {
		l.steering = f.goLimit
		l.source = fromGo
	}
	return l
}

// Budget returns the initial size limits of the caches and queues.
func (l *MemoryLimit) Budget() MemoryBudget { return l.budgetWith(l.steering) }

// budgetWith returns the size limits of the caches and queues while spare bytes of memory are free. The limits shrink
// with spare, because with fixed limits, large puts would fill the queues of a nearly full member until the kernel
// killed it.
//
// Two limits do not depend on spare, because clients notice when they are reached. The watch mailboxes are sized by the
// soft limit, l.steering. The queue of proposals rejects writes when it is full, so only the hard limit, l.enforced,
// lowers its size.
func (l *MemoryLimit) budgetWith(spare int64) MemoryBudget {
	budget := BudgetFor(spare)
	budget.WatchQueues = BudgetFor(l.steering).WatchQueues
	budget.proposals = BudgetFor(l.enforced).proposals
	return budget
}

// cacheShare is the share of the container's or machine's memory that the process and the cached pages of its database
// may fill together.
const cacheShare = 0.95

// leftForCache returns the memory that the process leaves to the kernel's page cache. GOMEMLIMIT has no effect on the
// result.
func (l *MemoryLimit) leftForCache(m measurement) int64 {
	if l.unshared == noLimit {
		return noLimit
	}
	return int64(float64(l.unshared)*cacheShare) - m.inUse() - m.free
}
