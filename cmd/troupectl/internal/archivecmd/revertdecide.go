package archivecmd

import (
	"fmt"
	"strings"
	"time"
)

// A key with a lease belongs to a running client, which does not expect anybody else to write it. If a revert deletes
// the key of a held lock, the next waiter becomes a second owner. If it brings back that of a released lock, nobody
// gets the lock until the former owner's session ends.

// leaseOptions hold the flags that let a revert write such keys.
type leaseOptions struct {
	includeLeased, includeLocks bool
	leaseTTL                    time.Duration
}

// decide returns what to do with the key, or "" if it is as it was.
func (k *revertKey) decide(o leaseOptions) action {
	wasPermanent := k.existed && k.oldLease == 0 // its lease is then part of the mistake
	switch {
	case k.sameValue && k.lease == k.oldLease:
		return ""
	case k.sameValue && k.lease != 0 && k.oldLeaseEnded: // its owner, or an earlier revert, has replaced the lease
		return ""
	case k.changedLater:
		return actionKeep
	case k.isLock() && !wasPermanent && !o.includeLocks:
		return actionLock
	case k.lease != 0 && !k.isLock() && !wasPermanent && !o.includeLeased:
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

// isLock recognizes the key of a lock or an election, which ends in the ID of its lease.
func (k *revertKey) isLock() bool {
	endsIn := func(lease int64) bool { return lease != 0 && strings.HasSuffix(k.key, fmt.Sprintf("/%x", lease)) }
	return endsIn(k.lease) || endsIn(k.oldLease)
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
