package replay

import (
	"regexp"

	"troupe/proto"
)

// lockKey matches the key of a lock or an election, which ends in the ID of a lease.
var lockKey = regexp.MustCompile(`/-?[0-9a-f]{1,16}$`)

// Author returns the user whose request made the change. It returns "" if the request has no user, or if a member may
// have made the request by itself.
//
// A member proposes two kinds of change by itself, and sends them as root so that they pass the permission check:
//
//   - It revokes a lease that has expired.
//   - It deletes the key of a client that was waiting for a lock and has lost its permission.
//
// Only troupe 0.12 and later mark an expiry as such, and the log does not show which program was the leader. So a
// revocation that root really requested cannot be distinguished from an expiry, and has no author either.
func (c Change) Author() string {
	user := c.Request.GetHeader().GetUsername()
	if user == "root" && (c.Request.GetLeaseRevoke() != nil || c.isWithdrawal()) {
		return ""
	}
	return user
}

// isWithdrawal reports whether the change looks like the transaction with which gateway/lockqueue removes a waiter from
// a lock's queue. That transaction deletes the waiter's key in a nested transaction.
func (c Change) isWithdrawal() bool {
	ops := c.Request.GetTxn().GetSuccess()
	return len(ops) > 0 && ops[0].GetRequestTxn() != nil &&
		len(c.Events) == 1 && c.Events[0].Kind == proto.EventDelete && lockKey.Match(c.Events[0].Key)
}
