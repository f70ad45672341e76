package manual

import "testing"

// The checkers accept these cases. Their excuses quote one sentence of known-limits.md, which links to the lists here.
func TestGuides_ListTheCasesThatCheckersAccept(t *testing.T) {
	const page = "docs/clients.md"
	cases := []string{
		// The key of a Lock or Campaign stays.
		"The lock was free when the call arrived",
		"The call repeated an earlier call, and the key had reached the front of the queue",
		"The write of the key timed out",
		"The call repeated an earlier call, and ended before its write of the key had finished",
		"Another call with the same lease has rewritten the key",
		"The member dies",
		"The member has no quorum for about a minute",
		// A write times out when the leader fails.
		"The member that received the write, or the old leader, runs etcd",
		"No new leader commits the write within the request timeout",
		"The write was lost when a connection between members broke, and the leader has not changed",
		"The member catches up from a snapshot while the write is pending",
	}
	for _, phrase := range Missing(sources(t)[page], cases...) {
		t.Errorf("%s does not say %q", page, phrase)
	}
}
