//go:build slow

package downgrade

import (
	"testing"

	"troupe/integration/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
