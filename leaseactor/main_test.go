package leaseactor

import (
	"cmp"
	"context"
	"flag"
	"os"
	"testing"
	"time"

	"go.uber.org/goleak"
)

// TestMain fixes the seed of the property tests. -rapid.seed overrides it, and RAPID_SEED=0 asks for a random one.
func TestMain(m *testing.M) {
	if err := flag.Set("rapid.seed", cmp.Or(os.Getenv("RAPID_SEED"), "1")); err != nil {
		panic(err)
	}
	goleak.VerifyTestMain(m)
}

// within returns a context with a deadline, so that a call that is never answered fails its test.
func within(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// scaled is a count of seeds or a size in a test on one goroutine. With -short, which CI passes to the race detector,
// it is a tenth.
func scaled(n int) int {
	if testing.Short() {
		return max(1, n/10)
	}
	return n
}
