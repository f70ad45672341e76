//go:build compat

package tls

import (
	"testing"

	"troupe/integration/harness"
)

func TestIncomingOnEtcd(t *testing.T) { checkIncoming(t, harness.Etcd) }

func TestOutgoingOnEtcd(t *testing.T) { checkOutgoing(t, harness.Etcd) }
