//go:build compat

package tracing

import (
	"testing"

	"troupe/integration/harness"
)

func TestSpan_IsTheSameOnEtcd(t *testing.T) { checkSpan(t, harness.Etcd) }
