package storeactor

import (
	"flag"
	"os"
	"testing"
)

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
