package history

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/internal/exception"
)

// checker is the state of one check.
type checker struct {
	*history
	scope          span
	result         Result
	exceptionsUsed *exception.Tally
	log            log
	timeline       timeline
	gaps           gaps

	operations []*operation
	// writers are the operations whose answers claim a revision.
	writers map[int64]*operation
	// candidates are the other operations that might have made one.
	candidates  candidates
	compactions []*call
	leases      map[int64]*lease
	// contenders are the calls of Lock and Campaign, by the key that they queue.
	contenders map[string][]*call
}

func check(h *history) Result {
	c := &checker{
		history: h, scope: under(h.Prefix), result: Result{Succeeded: map[string]int{}},
		log: log{byRevision: map[int64][]*change{}}, writers: map[int64]*operation{},
		candidates: candidates{byKey: map[string][]candidate{}},
		leases:     map[int64]*lease{}, contenders: map[string][]*call{}, exceptionsUsed: new(exception.Tally),
	}
	for _, recorded := range h.calls {
		c.index(recorded)
	}
	c.buildTimeline()
	c.findGaps()
	c.observe()
	c.replay()

	c.checkRealTime()
	c.checkMemberRevisions()
	c.checkResponses()
	c.checkWatches()
	c.checkWatchOrder()
	c.checkLeases()
	c.checkLocks()
	c.checkFailovers()
	c.result.ExceptionsUsed = c.exceptionsUsed
	return c.result
}

// index counts a call, and files it where the checks look for it.
func (c *checker) index(recorded *call) {
	switch {
	case recorded.response != nil:
		c.result.Succeeded[recorded.method]++
	case recorded.unknown() && recorded.mayWrite():
		c.result.Unknown++
	}
	if _, ok := recorded.request.(*pb.CompactionRequest); ok {
		c.compactions = append(c.compactions, recorded)
	}
	if key, _, ok := contenderOf(recorded); ok && c.scope.has(key) {
		c.contenders[key] = append(c.contenders[key], recorded)
	}
	op := operationOf(recorded)
	c.indexLease(recorded, op)
	if op == nil {
		return
	}
	c.operations = append(c.operations, op)
	switch {
	case op.reply == nil:
		c.candidates.add(op)
	case !op.wrote():
	case c.writers[op.revision()] != nil:
		c.report(Durability, "two writes were answered with the same revision", c.writers[op.revision()].call, op.call)
	default:
		op.applied = op.revision()
		c.writers[op.applied] = op
	}
}

// report notes a violation. It leaves out evidence that is nil or repeated.
func (c *checker) report(guarantee Guarantee, problem string, shown ...evidence) {
	v := Violation{Guarantee: guarantee, Problem: problem}
	for _, e := range shown {
		if e != nil && !slices.Contains(v.evidence, e) {
			v.evidence = append(v.evidence, e)
		}
	}
	c.result.Violations = append(c.result.Violations, v)
}

// checkFailovers requires that no write fails on a member that keeps its quorum. A caller that leaves early, or that
// waits for a lock, proves nothing.
func (c *checker) checkFailovers() {
	for _, write := range c.calls {
		if write.err == nil || !write.mayWrite() || write.failedWith(rejections...) {
			continue
		}
		_, _, queues := contenderOf(write)
		if write.left && (queues || write.end-write.begin < c.CleanupTimeout) {
			continue
		}
		if p := c.covering(Quorate, write.member, write.begin, write.end); !c.exceptionsUsed.If(notQuorate, p == nil) {
			c.report(Failover, "a write failed on a member that kept its quorum", p, write)
		}
	}
}
