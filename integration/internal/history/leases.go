package history

import (
	"fmt"
	"maps"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// lease is all that the history has about one lease.
type lease struct {
	id int64
	// grant is the call that was answered with the lease, or nil.
	grant *call
	// renewals and revocations are all such calls, whatever their outcome. Grants count as renewals.
	renewals, revocations []*call
	// reports are what calls have said about its existence.
	reports []report
	// puts attached a key to it, in the order of their revisions.
	puts []*change
}

// report is a call's word on whether a lease exists.
type report struct {
	*call
	kind reportKind
}

type reportKind int

const (
	reportGranted reportKind = iota // or may yet be, if the outcome is unknown
	reportExists
	reportRevoked
	reportGone
	// reportRunOut is the leader's word that the time is up. Its successor may still restart the lease.
	reportRunOut
	// reportTimeLeft is the opposite, from a leader that may not have applied a revocation yet.
	reportTimeLeft
)

func (c *checker) lease(id int64) *lease {
	if c.leases[id] == nil {
		c.leases[id] = &lease{id: id}
	}
	return c.leases[id]
}

// indexLease files a call with the lease that it concerns. op is nil unless the call is an operation.
func (c *checker) indexLease(recorded *call, op *operation) {
	say := func(id int64, kind reportKind, said bool) {
		if said && id != 0 {
			l := c.lease(id)
			l.reports = append(l.reports, report{recorded, kind})
		}
	}
	answered := recorded.response != nil
	switch request := recorded.request.(type) {
	case *pb.LeaseGrantRequest:
		l := c.lease(request.ID)
		if response, ok := recorded.response.(*pb.LeaseGrantResponse); ok {
			l = c.lease(response.ID)
			l.grant = recorded
		}
		l.renewals = append(l.renewals, recorded)
		say(l.id, reportGranted, answered || recorded.unknown())
		say(l.id, reportExists, recorded.failedWith(errLeaseExists))
	case *pb.LeaseKeepAliveRequest:
		l := c.lease(request.ID)
		l.renewals = append(l.renewals, recorded)
		say(l.id, reportExists, answered && ttlOf(recorded) > 0)
		say(l.id, reportRunOut, answered && ttlOf(recorded) <= 0)
	case *pb.LeaseTimeToLiveRequest:
		say(request.ID, reportRunOut, ttlOf(recorded) < 0)
		say(request.ID, reportTimeLeft, ttlOf(recorded) > 0)
		c.checkGrantedTTL(recorded)
	case *pb.LeaseRevokeRequest:
		l := c.lease(request.ID)
		l.revocations = append(l.revocations, recorded)
		say(l.id, reportRevoked, answered)
		say(l.id, reportGone, recorded.failedWith(errLeaseNotFound))
	case *pb.PutRequest:
		say(request.Lease, reportGone, recorded.failedWith(errLeaseNotFound))
	}
	if _, id, ok := contenderOf(recorded); ok {
		say(id, reportExists, answered)
		say(id, reportGone, recorded.failedWith(errLeaseNotFound, errLockExpired, errCampaignExpired))
	}
	if op != nil {
		for _, s := range op.steps() {
			say(s.GetRequestPut().GetLease(), reportExists, true)
		}
	}
}

// ttlOf returns the time to live in a call's response, or 0.
func ttlOf(c *call) time.Duration {
	if response, ok := c.response.(interface{ GetTTL() int64 }); ok {
		return time.Duration(response.GetTTL()) * time.Second
	}
	return 0
}

func (c *checker) checkGrantedTTL(query *call) {
	response, _ := query.response.(*pb.LeaseTimeToLiveResponse)
	grant := c.lease(response.GetID()).grant
	if granted := time.Duration(response.GetGrantedTTL()) * time.Second; grant != nil && granted != 0 &&
		granted != ttlOf(grant) {
		c.report(RightResponse, "a lease has another time to live than it was granted", grant, query)
	}
}

// promiseBeyond returns a grant or renewal after which the lease must last beyond a moment, or nil. Only those count
// that had been answered by responderID, and none once somebody has asked to revoke the lease.
func (l *lease) promiseBeyond(moment, answeredBy time.Duration) *call {
	if slices.ContainsFunc(l.revocations, func(revocation *call) bool { return revocation.begin < moment }) {
		return nil
	}
	for _, renewal := range l.renewals {
		if ttl := ttlOf(renewal); ttl > 0 && renewal.end <= answeredBy && renewal.begin+ttl > moment {
			return renewal
		}
	}
	return nil
}

// foundAfter reports whether the lease existed for a call that began after a moment.
func (l *lease) foundAfter(moment time.Duration) bool {
	return slices.ContainsFunc(l.reports, func(r report) bool {
		return r.begin > moment && (r.kind == reportExists || r.kind == reportRevoked)
	})
}

// keysAt returns the puts that attach keys to the lease at a revision.
func (c *checker) keysAt(l *lease, revision int64) []*change {
	return slices.DeleteFunc(slices.Clone(l.puts), func(put *change) bool { return c.log.get(put.key, revision) != put })
}

// leaseCauses returns the end of a lease, if the changes of a revision delete that lease's keys.
func (c *checker) leaseCauses(seen []*change) []cause {
	revision := seen[0].revision
	before := c.log.get(seen[0].key, revision-1)
	if before == nil || before.lease == 0 {
		return nil
	}
	l := c.lease(before.lease)
	var deletions []*change
	for _, put := range c.keysAt(l, revision-1) {
		deletion := &change{key: put.key, revision: revision, deleted: true}
		if slices.ContainsFunc(seen, deletion.agrees) || !c.mayHide(put.key, revision-1).deletion {
			deletions = append(deletions, deletion)
		}
	}
	if !c.accountFor(deletions, seen) {
		return nil
	}
	heard := c.timeline.heard(revision)
	if promise := l.promiseBeyond(heard, never); promise != nil {
		problem := fmt.Sprintf("only an early end of lease %x explains %v", l.id, seen[0])
		return []cause{{contradiction: contradiction(LeaseLasts, problem, promise), likely: !l.foundAfter(heard)}}
	}
	return []cause{{}}
}

func (c *checker) checkLeases() {
	for _, id := range slices.Sorted(maps.Keys(c.leases)) {
		l := c.leases[id]
		if c.checkLeaseLasts(l) {
			c.checkLeaseOrder(l)
		}
		c.checkRevocations(l)
		c.checkLeaseEnds(l)
	}
}

// checkLeaseLasts reports whether no call has heard of the lease's end before its time.
func (c *checker) checkLeaseLasts(l *lease) bool {
	for _, r := range l.reports {
		if r.kind != reportGone && r.kind != reportRunOut {
			continue
		}
		answeredBy := r.begin
		if r.kind == reportGone && l.grant != nil && l.grant.end < r.begin {
			answeredBy = never // the end is final, so a later renewal contradicts it too
		}
		if promise := l.promiseBeyond(r.end, answeredBy); promise != nil {
			guarantee := LeaseLasts
			if r.failedWith(errLockExpired, errCampaignExpired) {
				guarantee = TrueExpiry
			}
			c.report(guarantee, fmt.Sprintf("lease %x is said to have ended before its time", l.id), promise, r.call)
			return false
		}
	}
	return true
}

// checkRevocations requires that a revocation leaves no key of the lease.
func (c *checker) checkRevocations(l *lease) {
	for _, revocation := range l.revocations {
		if revocation.response == nil {
			continue
		}
		for _, put := range c.keysAt(l, revocation.revision()) {
			if !c.mayHide(put.key, revocation.revision()).deletion {
				c.report(Serializability, fmt.Sprintf("%q has outlasted its lease", put.key), put.source, revocation)
			}
		}
	}
}

// checkLeaseEnds requires that a lease and its keys go once the cluster has been calm long enough without a renewal.
func (c *checker) checkLeaseEnds(l *lease) {
	if l.grant == nil {
		return
	}
	last := slices.MaxFunc(l.renewals, byEnd)
	due, calm := c.calmFor(ttlOf(l.grant)+c.CleanupTimeout, last.end)
	later := c.timeline.ceiling(due)
	if c.exceptionsUsed.If(neverCalm, calm == nil || later.source == nil) {
		return
	}
	for _, r := range l.reports {
		if (r.kind == reportExists || r.kind == reportTimeLeft) && r.begin > due {
			c.report(LeaseEnds, fmt.Sprintf("lease %x still exists long after its last renewal", l.id), last, calm, r.call)
			return
		}
	}
	for _, put := range c.keysAt(l, later.revision) {
		if !c.mayHide(put.key, later.revision).deletion {
			problem := fmt.Sprintf("%q is still there at revision %d, %.1f s after the last renewal of its lease",
				put.key, later.revision, (later.at - last.end).Seconds())
			c.report(LeaseEnds, problem, last, put.source, calm, later.source)
			return
		}
	}
}
