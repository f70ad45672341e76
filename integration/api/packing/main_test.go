//go:build slow

package packing

import (
	"testing"
	"time"

	"troupe/integration/harness"
)

const waitTimeout = 2 * time.Minute

// servers gains etcd in the compat tier.
var servers = []harness.Kind{harness.Troupe}

func TestMain(m *testing.M) { harness.Main(m) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// onEach runs a test for each server and each of the transports. A test uses its name as the prefix of its keys.
func onEach(t *testing.T, transports []transport, test func(*testing.T, *harness.Server, transport)) {
	t.Parallel()
	for _, kind := range servers {
		t.Run(kind.String(), func(t *testing.T) {
			s := harness.Start(t, harness.Options{Kind: kind})
			for _, via := range transports {
				t.Run(via.name, func(t *testing.T) { test(t, s, via) })
			}
		})
	}
}
