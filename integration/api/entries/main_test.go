//go:build compat

package entries

import (
	"testing"

	"troupe/integration/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
