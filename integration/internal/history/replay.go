package history

import (
	"fmt"
	"maps"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	protobuf "google.golang.org/protobuf/proto"
)

// cause is one explanation of a revision that no answer claims.
type cause struct {
	// op and its effects are set if the cause is an operation. Otherwise it is the end of a lease, or a contender.
	op      *operation
	effects []*change
	// contradiction says why it cannot have been this cause, or is nil.
	contradiction *Violation
	// likely marks the early end of a lease that no later call has found.
	likely bool
}

func contradiction(guarantee Guarantee, problem string, shown ...evidence) *Violation {
	return &Violation{guarantee, problem, shown}
}

// replay finds the cause of each revision in turn, and completes the log with what follows from it.
func (c *checker) replay() {
	all := slices.AppendSeq(slices.Collect(maps.Keys(c.log.byRevision)), maps.Keys(c.writers))
	slices.Sort(all)
	c.log.revisions = slices.Compact(all)
	for _, revision := range c.log.revisions {
		if writer := c.writers[revision]; writer != nil {
			c.apply(writer, c.effects(writer, writer.steps(), revision), revision)
		} else if revision > c.Base {
			c.explain(revision)
		}
		for _, changed := range c.log.byRevision[revision] {
			c.countVersion(changed)
			if changed.lease != 0 {
				lease := c.lease(changed.lease)
				lease.puts = append(lease.puts, changed)
			}
		}
	}
}

// apply makes an operation's effects the changes of a revision, in their order.
func (c *checker) apply(op *operation, effects []*change, revision int64) {
	op.applied = revision
	var changes []*change
	for _, effect := range effects {
		known := c.learn(effect)
		if op.reply != nil {
			known.source = op.call
		}
		changes = append(changes, known)
	}
	for _, seen := range c.log.byRevision[revision] {
		if !slices.Contains(changes, seen) {
			c.report(Durability, fmt.Sprintf("a write was answered with the revision of %v, which it did not make", seen),
				op.call, seen.source)
			changes = append(changes, seen)
		}
	}
	c.log.byRevision[revision] = changes
}

// explain requires a cause for a revision that no answer claims. If there are several of different kinds, any may be
// the true one, so none is used up.
func (c *checker) explain(revision int64) {
	seen := c.log.byRevision[revision]
	// The most specific causes come first, because the first objection is reported unless a cause is likely.
	causes := slices.Concat(c.contenderCauses(seen), c.operationCauses(seen), c.leaseCauses(seen))
	possible := slices.DeleteFunc(slices.Clone(causes), func(x cause) bool { return x.contradiction != nil })
	differs := func(x cause) bool { return x.op == nil || !protobuf.Equal(x.op.txn, possible[0].op.txn) }
	switch {
	case len(causes) == 0:
		c.report(RightResponse, fmt.Sprintf("no call explains %v", seen[0]), seen[0].source)
	case len(possible) == 0:
		v := causes[max(0, slices.IndexFunc(causes, func(x cause) bool { return x.likely }))].contradiction
		c.report(v.Guarantee, v.Problem, append(v.evidence, seen[0].source)...)
	case !slices.ContainsFunc(possible, differs):
		// An answered call can have made only this revision. Any other can still make a later one.
		chosen := possible[max(0, slices.IndexFunc(possible, func(x cause) bool { return x.op.response != nil }))]
		c.apply(chosen.op, chosen.effects, revision)
	}
}

// operationCauses returns the operations that would have made the changes of a revision.
func (c *checker) operationCauses(seen []*change) (causes []cause) {
	revision := seen[0].revision
	may := func(txn *pb.TxnRequest, succeed bool) bool { return c.mayBranch(txn, succeed, revision-1) }
	for _, write := range c.candidates.of(seen[0].key) {
		op := write.operation
		if op.begin > c.timeline.heard(revision) || op.response != nil && op.revision() != revision {
			continue
		}
		for _, steps := range possibleSteps(op.txn, may) {
			if effects := c.effects(op, steps, revision); c.accountFor(effects, seen) {
				causes = append(causes, cause{op: op, effects: effects, contradiction: c.objectToWrite(op, seen[0])})
			}
		}
	}
	// A put that has been acknowledged is no candidate, but is the likely origin of a copy.
	if earlier := c.earlierCopy(seen[0]); earlier != nil {
		causes = append(causes, cause{contradiction: contradiction(AtMostOnce,
			fmt.Sprintf("%v repeats revision %d", seen[0], earlier.revision), earlier.source)})
	}
	return causes
}

// accountFor reports whether effects are the changes that were seen of a revision. In a gap they may be more.
func (c *checker) accountFor(effects, seen []*change) bool {
	revision := seen[0].revision
	if len(effects) != len(seen) && !c.gaps.between(revision-1, revision) {
		return false
	}
	return !slices.ContainsFunc(seen, func(changed *change) bool { return !slices.ContainsFunc(effects, changed.agrees) })
}

func (c *checker) objectToWrite(op *operation, seen *change) *Violation {
	switch {
	case op.applied != 0:
		return contradiction(AtMostOnce, fmt.Sprintf("%v repeats revision %d", seen, op.applied), op.call)
	case op.response == nil && !op.unknown():
		return contradiction(AtMostOnce, fmt.Sprintf("a refused write made %v", seen), op.call)
	}
	return c.objectToAbandoned(op.call, seen)
}

// objectToAbandoned rules out a write that cannot have left its member before its caller left.
func (c *checker) objectToAbandoned(write *call, seen *change) *Violation {
	if p := c.covering(Leaderless, write.member, write.begin, write.end); p != nil && write.left {
		return contradiction(AbandonedWrite, fmt.Sprintf("a write that its member still held made %v", seen), p, write)
	}
	return nil
}

// earlierCopy returns an earlier put of the same key and value, or nil.
func (c *checker) earlierCopy(put *change) *change {
	changes, _ := c.log.byKey.Get(put.key)
	for _, earlier := range slices.Backward(changes[:countThrough(changes, put.revision-1)]) {
		if put.hasValue && earlier.hasValue && earlier.value == put.value {
			return earlier
		}
	}
	return nil
}

// countVersion derives a put's version and creation revision from the change before it. If they are known, it compares.
func (c *checker) countVersion(put *change) {
	if put.deleted || put.revision <= c.Base {
		return
	}
	create, version := put.revision, int64(1)
	before := c.log.get(put.key, put.revision-1)
	if before != nil {
		create, version = before.create, before.version+1
	}
	unseen := c.mayHide(put.key, put.revision-1)
	switch {
	case before != nil && before.version == 0:
	case put.version == 0:
		if unseen == (hidden{}) {
			put.create, put.version = create, version
		}
	case put.create == create && put.version == version:
	case unseen.put && put.version > version:
	case unseen.deletion && put.create != create:
	default:
		guarantee := Durability
		if put.version > version {
			guarantee = AtMostOnce
		}
		problem := fmt.Sprintf("%v has version %d, created at %d, instead of version %d, created at %d",
			put, put.version, put.create, version, create)
		c.report(guarantee, problem, sourceOf(before), put.source)
	}
}

func sourceOf(c *change) evidence {
	if c == nil {
		return nil
	}
	return c.source
}
