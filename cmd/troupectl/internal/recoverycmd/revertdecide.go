package recoverycmd

import (
	"time"

	"troupe/cmd/troupectl/internal/ownership"
)

// leaseOptions hold the flags that let a revert write keys that belong to running clients.
type leaseOptions struct {
	includeLeased, includeLocks bool
	leaseTTL                    time.Duration
}

// decide returns what to do with the key, or "" if it is as it was.
func (k *revertKey) decide(o leaseOptions) action {
	claim := ownership.Revert{Key: k.key, Lease: k.lease, Existed: k.existed, OldLease: k.oldLease}.Claim()
	switch {
	case k.sameValue && k.lease == k.oldLease:
		return ""
	case k.sameValue && k.lease != 0 && k.oldLeaseEnded: // its owner, or an earlier revert, has replaced the lease
		return ""
	case k.changedLater:
		return actionKeep
	case k.byOthers:
		return actionOthers
	case k.unarchived:
		return actionUnknown
	case claim == ownership.Lock && !o.includeLocks:
		return actionLock
	case claim == ownership.Leased && !o.includeLeased:
		return actionLeased
	case !k.existed:
		return actionDelete
	case k.oldLeaseEnded && !k.getsNewLease(o):
		return actionSkip
	case k.modRevision == 0:
		return actionCreate
	}
	return actionOverwrite
}

func (k *revertKey) isLock() bool {
	return ownership.IsLock(k.key, k.lease) || ownership.IsLock(k.key, k.oldLease)
}

func (k *revertKey) isPermanent() bool { return k.modRevision != 0 && k.lease == 0 }

// getsNewLease is false for a key that is permanent by now, because a lease that nobody renews would delete it.
func (k *revertKey) getsNewLease(o leaseOptions) bool { return o.leaseTTL > 0 && !k.isPermanent() }

func (a action) writes() bool { return a == actionCreate || a == actionOverwrite || a == actionDelete }

// undoOptions returns what an undo must include to reach every key that the plan writes, and no more.
func (p *revertPlan) undoOptions() (o leaseOptions) {
	for _, k := range p.keys {
		switch {
		case !k.planned.writes():
		case k.isLock():
			o.includeLocks = true
			o.includeLeased = o.includeLeased || k.oldLeaseEnded // on a new lease, it no longer looks like a lock
		case k.oldLease != 0:
			o.includeLeased = true
		}
	}
	return o
}
