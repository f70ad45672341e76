package actors

import (
	"testing"
	"time"
)

// Receive is a channel receive that fails the test instead of hanging. The tests of package actors_test use it too.
func Receive[T any](t testing.TB, from <-chan T) (v T) {
	t.Helper()
	select {
	case v = <-from:
	case <-time.After(30 * time.Second):
		t.Fatal("nothing was received in time")
	}
	return v
}
