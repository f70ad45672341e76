//go:build slow

package troupectl

import (
	"testing"

	"troupe/integration/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
