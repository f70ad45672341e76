//go:build compat

package etcdctl

import (
	"testing"

	"troupe/integration/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
