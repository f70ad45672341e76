package storeactor

import (
	"flag"
	"os"
	"testing"
)

var backendRuns = flag.Uint64("backend.runs", 300, "number of seeds of the backend's crash test")

// TestMain fixes the seed of the property tests, unless RAPID_SEED or -rapid.seed gives one; 0 draws a random seed.
func TestMain(m *testing.M) {
	if os.Getenv("RAPID_SEED") == "" {
		// The command line is parsed later, by m.Run, and so overrides this.
		if err := flag.Set("rapid.seed", "1"); err != nil {
			panic(err)
		}
	}
	m.Run()
}

// shortened returns n, or at most short with -short. CI passes that with the race detector, which learns nothing from
// more seeds on one goroutine.
func shortened(n, short uint64) uint64 {
	if testing.Short() {
		return min(n, short)
	}
	return n
}
