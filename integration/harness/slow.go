package harness

import "testing"

// Slow skips a test in the default tier, which keeps about one process test for each feature. The build tag slow runs
// the test, and so does the tag of any other tier.
func Slow(t testing.TB) {
	t.Helper()
	if !slowTag && !peersAllowed {
		t.Skip("runs with -tags slow")
	}
}
