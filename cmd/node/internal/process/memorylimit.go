package process

// The sources of a memory limit, as the log names them.
const (
	fromGo        = "GOMEMLIMIT"
	fromContainer = "cgroup"
	fromMachine   = "machine"
)

// availableMin is what the process counts on however full its cgroup is. It cannot run in less.
const availableMin = 32 << 20

const (
	// stateHeadroom is what keys, leases and watches must leave beside the garbage: for calls, for the deletions that
	// free memory again, and for what is added before the next collection notices.
	stateHeadroom = 16 << 20
	// stateMaxMin keeps full queues from being taken for state in a tiny container.
	stateMaxMin = 64 << 20
)

// memoryFacts are what a MemoryLimit follows from.
type memoryFacts struct {
	// goLimit is GOMEMLIMIT, or what a host program has set. It and machine are noLimit if there is none.
	goLimit, machine int64
	container        allowance
	// live is what the process had in use at the last collection.
	live int64
	// shared says that a host program controls the garbage collector.
	shared bool
}

// MemoryLimit is the memory that the process may use at one moment. Its numbers are noLimit if nothing is known.
type MemoryLimit struct {
	// steering is the least of all limits, and comes from source. It bounds garbage and what is lent.
	steering int64
	source   string
	// enforced is the usable part of available. Only this is a reason to refuse: passing GOMEMLIMIT kills nobody, and
	// other processes may shrink or be swapped out.
	enforced int64
	// capacityMax bounds what clients hold, even in a container that holds nothing else.
	capacityMax int64
	// stateMax bounds the member's own memory.
	stateMax int64
	// available is all that the container and the machine allow, and unshared what other processes leave of that.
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
	if f.shared && f.goLimit >= whole { // the heap grows to twice what is in use
		l.enforced /= 2
		l.capacityMax /= 2
	}
	l.stateMax = max(l.enforced-l.enforced/garbageDivisor-stateHeadroom, stateMaxMin)
	if f.shared { // the measurement cannot tell the host's heap from the member's
		l.stateMax = noLimit
	}
	// With swap, a neighbour takes whatever the member gives up. Without space for garbage, that would only collect.
	l.steering = min(max(usable(l.unshared), f.live+f.live/4, availableMin), l.enforced)
	if f.goLimit <= l.steering {
		l.steering = f.goLimit
		l.source = fromGo
	}
	return l
}

// Budget returns the first bounds of caches and queues.
func (l *MemoryLimit) Budget() MemoryBudget { return l.budgetWith(l.steering) }

// budgetWith returns those bounds while so much memory is spare. With fixed bounds, large puts would fill the queues of
// a nearly full member until the kernel kills it. Mailboxes follow the limit instead, because a full one affects
// clients. Only the enforced limit lowers the one that refuses writes.
func (l *MemoryLimit) budgetWith(spare int64) MemoryBudget {
	budget := BudgetFor(spare)
	budget.WatchQueues = BudgetFor(l.steering).WatchQueues
	budget.proposals = BudgetFor(l.enforced).proposals
	return budget
}

// cacheShare is the part of a container or machine that the process and its database's pages may fill together.
const cacheShare = 0.95

// leftForCache returns the memory that the process leaves to the page cache. GOMEMLIMIT does not bound that.
func (l *MemoryLimit) leftForCache(m measurement) int64 {
	if l.unshared == noLimit {
		return noLimit
	}
	return int64(float64(l.unshared)*cacheShare) - m.inUse() - m.free
}
