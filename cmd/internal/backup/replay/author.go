package replay

import (
	"regexp"

	"troupe/proto"
)

// lockKey matches the key of a lock or an election, which ends in the ID of a lease.
var lockKey = regexp.MustCompile(`/-?[0-9a-f]{1,16}$`)

// Author returns the user whose request has made the change, or "" if there is none or it is in doubt.
//
// A member proposes two changes by itself, and stamps them as root so that they pass the check of permissions: the
// expiry of a lease, and the withdrawal of a waiter whose own permission has ended. Only troupe 0.12 and later mark an
// expiry, and no entry tells which program was leading. So root's own revocations have no author either.
func (c Change) Author() string {
	user := c.Request.GetHeader().GetUsername()
	if user == "root" && (c.Request.GetLeaseRevoke() != nil || c.isWithdrawal()) {
		return ""
	}
	return user
}

// isWithdrawal recognizes gateway/lockqueue's transaction, which deletes a waiter's key in a nested one.
func (c Change) isWithdrawal() bool {
	ops := c.Request.GetTxn().GetSuccess()
	return len(ops) > 0 && ops[0].GetRequestTxn() != nil &&
		len(c.Events) == 1 && c.Events[0].Kind == proto.EventDelete && lockKey.Match(c.Events[0].Key)
}
