package history

import "troupe/integration/internal/exception"

var exceptions exception.List

// Limits of troupe.
var (
	memberGone = exceptions.AddLimit(
		"a waiter's key stays, and the member of one of its calls is not known to have stayed ready",
		"A member cannot always remove the key of a Lock or Campaign call that has ended")
	unknownJoin = exceptions.AddLimit(
		"a waiter's key stays, and its write may have timed out",
		"A member cannot always remove the key of a Lock or Campaign call that has ended")
	lateJoin = exceptions.AddLimit(
		"a waiter's rewritten key stays, and a repeated call may have ended before its write did",
		"A member cannot always remove the key of a Lock or Campaign call that has ended")
	firstKey = exceptions.AddLimit(
		"the key of calls that all failed stays, because it has become the first in the queue",
		"A member cannot always remove the key of a Lock or Campaign call that has ended")
)

// A limit of the other programs in a mixed cluster.
var (
	foreignHeader = exceptions.Add("a watch's header from etcd or an old release does not match its events")
)

// Limits of the method.
var (
	unseenWrite = exceptions.Add(
		"a write, a lock call or an expiry may have changed a key in a revision that nobody saw")
	campaignRejoins = exceptions.Add(
		"a released key is created again, and a Campaign may put its key any number of times")
	neverCalm = exceptions.Add(
		"no calm period with a known revision follows a lease or a waiter, so its end is not demanded")
	notQuorate = exceptions.Add("a write fails on a member that is not known to keep its quorum")
)
