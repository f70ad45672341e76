package history

import "troupe/integration/internal/excuse"

const methodPage = "integration/internal/history/doc.go"

var excuses excuse.List

// Limits of troupe.
var (
	memberGone = excuses.Add("a waiter's key stays after its member's end",
		"docs/clients.md", "the member dies, or for about a minute has no quorum")
	unknownJoin = excuses.Add("a waiter's key stays, and its write may have timed out",
		"docs/clients.md", "the call's write timed out")
	lateJoin = excuses.Add("a waiter's key stays after a repeated call",
		"docs/clients.md", "a repeated call ended before its write did")
	firstKey = excuses.Add("the key of calls that all failed owns the lock",
		"docs/clients.md", "the lock was free, or the turn of a repeated call had come")
	unseenWrite = excuses.Add("a key may have changed in a revision that nobody saw",
		"docs/concepts.md", "A write that times out or loses its connection may still be applied")
)

// A limit of the other programs in a mixed cluster.
var foreignHeader = excuses.Add("a watch's header from etcd or an old release does not match its events",
	"docs/compatibility.md", "sends the current revision, so such a client skips events")

// Limits of the method.
var (
	campaignRejoins = excuses.Add("a Campaign's key is created again",
		methodPage, "Only Lock is checked for taking a released lock again")
	neverCalm = excuses.Add("no calm period follows a lease or a waiter, so its end is not demanded",
		methodPage, "Some guarantees hold only under a condition that no client can see")
	notQuorate = excuses.Add("a write fails on a member that is not known to keep its quorum",
		methodPage, "Some guarantees hold only under a condition that no client can see")
)
