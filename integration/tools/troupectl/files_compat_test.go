//go:build compat

package troupectl

import (
	"testing"

	"troupe/integration/harness"
)

func TestFiles_OnEtcd(t *testing.T) { checkFiles(t, harness.Etcd) }

func TestFiles_AtAFullQuotaOnEtcd(t *testing.T) { checkFullQuota(t, harness.Etcd) }
