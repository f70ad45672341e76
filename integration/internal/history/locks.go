package history

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"troupe/proto"
)

// contenderOf returns the key that a call of Lock or Campaign queues, and its lease.
func contenderOf(c *call) (key string, lease int64, ok bool) {
	switch request := c.request.(type) {
	case *proto.LockRequest:
		return fmt.Sprintf("%s/%x", request.Name, request.Lease), request.Lease, true
	case *proto.CampaignRequest:
		return fmt.Sprintf("%s/%x", request.Name, request.Lease), request.Lease, true
	}
	return "", 0, false
}

func byEnd(a, b *call) int { return cmp.Compare(a.end, b.end) }

// ahead returns a key that is before a put's key in its queue at a revision, for certain, or nil.
func (c *checker) ahead(own *change, revision int64) *change {
	queue := under(own.key[:strings.LastIndexByte(own.key, '/')+1])
	for _, other := range c.log.list(queue, revision) {
		if other.create != 0 && other.create < own.create && !c.mayHide(other.key, revision).deletion {
			return other
		}
	}
	return nil
}

// ownerOf returns a call that was told that it owns the key which a deletion removes, or nil.
func (c *checker) ownerOf(deletion *change) *call {
	put := c.log.get(deletion.key, deletion.revision-1)
	if put == nil {
		return nil
	}
	for _, contender := range c.contenders[deletion.key] {
		revision := contender.revision()
		if response, ok := contender.response.(*proto.CampaignResponse); ok {
			revision = response.Leader.GetRev()
		}
		if cmp.Or(put.create, put.revision) <= revision && revision < deletion.revision {
			return contender
		}
	}
	return nil
}

// contenderCauses returns the calls of Lock and Campaign that might have made the changes of a revision. Such a call
// may put its key several times. If it gives up, it may delete the key, unless some call was told that it owns it.
func (c *checker) contenderCauses(seen []*change) (causes []cause) {
	if len(seen) != 1 {
		return nil
	}
	changed := seen[0]
	for _, contender := range slices.Backward(c.contenders[changed.key]) {
		answered := contender.response != nil
		switch {
		case contender.begin > c.timeline.heard(changed.revision):
		case answered && (changed.deleted || changed.revision > c.timeline.ceiling(contender.end).revision):
		case changed.deleted:
			causes = append(causes, cause{contradiction: c.objectToWithdrawal(contender, changed)})
		case !c.mayPut(contender, changed):
		case contender.failedWith(refusals...) && c.outlasts(changed, contender):
			problem := fmt.Sprintf("a refused call left %v behind", changed)
			causes = append(causes, cause{contradiction: contradiction(AtMostOnce, problem, contender)})
		default:
			causes = append(causes, cause{contradiction: c.objectToAbandoned(contender, changed)})
		}
	}
	return causes
}

// outlasts reports whether a put was still there for certain after a call had ended.
func (c *checker) outlasts(put *change, ended *call) bool {
	later := c.timeline.ceiling(ended.end).revision
	return c.log.get(put.key, later) == put && !c.mayHide(put.key, later).deletion
}

// mayPut reports whether a put has a contender's lease, and its value or the one that the key had.
func (c *checker) mayPut(contender *call, put *change) bool {
	_, lease, _ := contenderOf(contender)
	campaign, _ := contender.request.(*proto.CampaignRequest)
	before := c.log.get(put.key, put.revision-1)
	return !put.hasValue ||
		put.lease == lease && (put.value == string(campaign.GetValue()) || before != nil && put.value == before.value)
}

func (c *checker) objectToWithdrawal(contender *call, deletion *change) *Violation {
	owner := c.ownerOf(deletion)
	if owner == nil {
		return nil
	}
	problem := fmt.Sprintf("%v took a lock from its owner, which had not released it and whose lease lived", deletion)
	return contradiction(OneOwner, problem, contender, owner)
}

func (c *checker) checkLocks() {
	for _, key := range slices.Sorted(maps.Keys(c.contenders)) {
		for _, contender := range c.contenders[key] {
			if contender.response != nil {
				c.checkOwner(contender, key)
			}
		}
		c.checkStaysReleased(key)
		c.checkWaiterLeaves(key)
	}
	for _, recorded := range c.calls {
		switch request := recorded.request.(type) {
		case *proto.UnlockRequest:
			c.checkReleased(recorded, string(request.Key), 0)
		case *proto.ResignRequest:
			c.checkReleased(recorded, string(request.Leader.GetKey()), request.Leader.GetRev())
		case *proto.ProclaimRequest:
			c.checkNotLeader(recorded, request.Leader)
		case *proto.LeaderRequest:
			c.checkLeader(recorded)
		}
	}
}

// checkOwner requires that the key of an answered contender was first in its queue at some moment of the call.
func (c *checker) checkOwner(owner *call, key string) {
	revision := owner.revision()
	var named []byte
	var create int64
	switch response := owner.response.(type) {
	case *proto.LockResponse:
		named = response.Key
	case *proto.CampaignResponse:
		// Its header is that of the first write. A key that is first stays so, so look at the last possible revision.
		named, create = response.Leader.GetKey(), response.Leader.GetRev()
		revision = c.timeline.ceiling(owner.end).revision
		if deletion := c.log.nextDeletion(key, create); deletion != nil {
			revision = min(revision, deletion.revision-1)
		}
	}
	own := c.log.get(key, revision)
	switch {
	case string(named) != key:
		c.report(OneOwner, fmt.Sprintf("a lock was granted with another key than %q", key), owner)
	case c.mayHide(key, revision).put:
	case own == nil, create != 0 && own.create != create, revision < c.timeline.floor(owner.begin).revision:
		c.report(OneOwner, fmt.Sprintf("a lock was granted without its key %q", key),
			owner, sourceOf(c.log.last(key, revision+1)))
	default:
		if other := c.ahead(own, revision); other != nil {
			problem := fmt.Sprintf("a lock was granted to %q while %q was ahead of it", key, other.key)
			c.report(OneOwner, problem, other.source, owner)
		}
	}
}

// checkReleased requires that Unlock and Resign leave no key. Resign concerns only the one created at a revision.
func (c *checker) checkReleased(release *call, key string, create int64) {
	put := c.log.get(key, release.revision())
	if put != nil && (create == 0 || put.create == create) && !c.mayHide(key, release.revision()).deletion {
		c.report(Durability, fmt.Sprintf("%q is still there after its release", key), put.source, release)
	}
}

// checkStaysReleased requires a Lock call for each creation of a key that has neither created nor found it before. A
// call shows that it has by its one put, or by its answer. A Campaign may put more often, and is not judged.
func (c *checker) checkStaysReleased(key string) {
	calls := c.contenders[key]
	campaigns := slices.ContainsFunc(calls, func(x *call) bool { return x.method != "Lock" })
	changes, _ := c.log.byKey.Get(key)
	var spent, puts int
	var release *change
	for _, changed := range changes {
		if changed.deleted {
			answered := countCalls(calls, func(x *call) bool { return x.response != nil && x.revision() < changed.revision })
			spent = max(spent+puts, answered)
			puts = 0
			release = changed
			continue
		}
		puts++
		heard := c.timeline.heard(changed.revision)
		if release != nil && puts == 1 && countCalls(calls, func(x *call) bool { return x.begin <= heard }) <= spent {
			if c.exceptionsUsed.If(campaignRejoins, campaigns) {
				return
			}
			problem := fmt.Sprintf("%v created the key again, although all %d calls had joined before", changed, spent)
			c.report(StaysReleased, problem, calls[0], release.source, changed.source)
			return
		}
	}
}

func countCalls(calls []*call, counts func(*call) bool) (n int) {
	for _, x := range calls {
		if counts(x) {
			n++
		}
	}
	return n
}

// checkNotLeader requires that a proclamation is rejected only if its key is gone.
func (c *checker) checkNotLeader(proclamation *call, leader *proto.LeaderKey) {
	if !proclamation.failedWith(errNotLeader) {
		return
	}
	later := c.timeline.ceiling(proclamation.end)
	put := c.log.get(string(leader.GetKey()), later.revision)
	if put != nil && put.create == leader.GetRev() && !c.mayHide(put.key, later.revision).deletion {
		c.report(OneOwner, "a leader was told that it does not lead", put.source, proclamation, later.source)
	}
}

// checkLeader requires that Leader and Observe name the first key of the queue.
func (c *checker) checkLeader(query *call) {
	response, ok := query.response.(*proto.LeaderResponse)
	if !ok {
		return
	}
	kv := leaderIn(response)
	if !c.checkKey(query, string(kv.Key), query.revision(), kv) {
		return
	}
	if other := c.ahead(putOf(kv, true, query), query.revision()); other != nil {
		problem := fmt.Sprintf("%q was named as the leader while %q was ahead of it", kv.Key, other.key)
		c.report(OneOwner, problem, other.source, query)
	}
}

// checkWaiterLeaves requires that a key stops waiting once all its calls have ended, unless a member that had one of
// them has gone. A key that has become first may stay, because a call may have answered so. That does not excuse the
// key of a single call which still waited long after its caller had left.
//
// A key may also stay if a write may have timed out, or if a repeated call may have ended before its write did.
func (c *checker) checkWaiterLeaves(key string) {
	last := slices.MaxFunc(c.contenders[key], byEnd)
	due, calm := c.calmFor(c.CleanupTimeout, last.end)
	later := c.timeline.ceiling(due)
	if c.exceptionsUsed.If(neverCalm, calm == nil || later.source == nil) {
		return
	}
	own := c.log.get(key, later.revision)
	if own == nil || c.mayHide(key, later.revision).deletion {
		return
	}
	mayEndFirst := func(x *call) bool {
		return x.response == nil && (x.end-c.timeline.heard(own.revision)).Abs() < c.CleanupTimeout/2
	}
	memberEnded := func(x *call) bool { return c.covering(Ready, x.member, x.begin, due) == nil }
	waitingAt := later.revision
	if len(c.contenders[key]) == 1 && last.response == nil {
		waitingAt = c.timeline.ceiling(due - c.CleanupTimeout/2).revision
	}
	switch calls := c.contenders[key]; {
	case c.ahead(own, waitingAt) == nil:
		c.exceptionsUsed.If(firstKey, countCalls(calls, func(x *call) bool { return x.response != nil }) == 0)
	case c.exceptionsUsed.If(memberGone, slices.ContainsFunc(calls, memberEnded)):
	case c.exceptionsUsed.If(unknownJoin, slices.ContainsFunc(calls, c.mayTimeOut)):
	case c.exceptionsUsed.If(lateJoin, own.version != 1 && slices.ContainsFunc(calls, mayEndFirst)):
	default:
		problem := fmt.Sprintf("%q is still there at revision %d, %.1f s after its last call ended",
			key, later.revision, (later.at - last.end).Seconds())
		c.report(WaiterLeaves, problem, last, own.source, calm, later.source)
	}
}

// mayTimeOut reports whether a call's member may never have learnt the outcome of its write.
func (c *checker) mayTimeOut(x *call) bool {
	end := x.end + c.CleanupTimeout/2 // the write outlives its caller
	return c.covering(Calm, "", x.begin, end) == nil && c.covering(Quorate, x.member, x.begin, end) == nil
}
