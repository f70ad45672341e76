package manual

import "testing"

// The checkers accept these cases. Their excuses quote one sentence of known-limits.md, which links to the lists here.
func TestGuides_ListTheCasesThatCheckersAccept(t *testing.T) {
	const page = "docs/clients.md"
	cases := []string{
		// The key of a Lock or Campaign stays.
		"the lock was free, or the turn of a repeated call had come",
		"the call's write timed out",
		"a repeated call ended before its write did",
		"another call with the same lease has rewritten the key",
		"the member dies, or for about a minute has no quorum",
		// A write times out when the leader fails.
		"the member or the old leader runs etcd",
		"no new leader commits it within the request timeout",
		"it was lost with a connection, and the same leader stays in office",
		"the member catches up from a snapshot meanwhile",
	}
	for _, phrase := range Missing(sources(t)[page], cases...) {
		t.Errorf("%s does not say %q", page, phrase)
	}
}
