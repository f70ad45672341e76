package harness

import "testing"

// Slow leaves a test of the slow tier to .ci/full. .ci/run runs that tier with -short.
func Slow(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("runs without -short")
	}
}
