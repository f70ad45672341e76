//go:build slow

package fieldreports

import (
	"testing"

	"troupe/integration/harness"
)

// The tests that measure memory, work or latency do not call t.Parallel.
func TestMain(m *testing.M) { harness.Main(m) }
