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

// decide returns the action for the key, or "" if the key already has the state that it had at the target.
func (k *revertKey) decide(o leaseOptions) action {
	claim := ownership.Revert{Key: k.key, Lease: k.lease, Existed: k.existed, OldLease: k.oldLease}.Claim()
	switch {
	case k.sameValue && k.lease == k.oldLease:
		return ""
	// The value is the same, and the key's owner or an earlier revert has already replaced the ended lease.
	case k.sameValue && k.lease != 0 && k.oldLeaseEnded:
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

// getsNewLease reports whether the key is restored on a new lease if its old lease has ended, as --lease-ttl asks. It
// is false for a key that now exists without a lease, because nobody renews the new lease, and its expiry would delete
// the key.
func (k *revertKey) getsNewLease(o leaseOptions) bool { return o.leaseTTL > 0 && !k.isPermanent() }

func (a action) writes() bool { return a == actionCreate || a == actionOverwrite || a == actionDelete }

// undoOptions returns the smallest set of leaseOptions with which a later undo can revert every key that the plan
// writes.
func (p *revertPlan) undoOptions() (o leaseOptions) {
	for _, k := range p.keys {
		switch {
		case !k.planned.writes():
		case k.isLock():
			o.includeLocks = true
			// On a new lease, the key's name no longer ends in its lease ID, so the undo sees an ordinary leased key.
			o.includeLeased = o.includeLeased || k.oldLeaseEnded
		case k.oldLease != 0:
			o.includeLeased = true
		}
	}
	return o
}
