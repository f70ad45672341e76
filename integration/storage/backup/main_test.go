//go:build slow

package backup

import (
	"testing"

	"troupe/integration/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
