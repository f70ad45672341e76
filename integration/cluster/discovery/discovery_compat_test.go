//go:build compat

package discovery

import (
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func TestTroupeAndEtcdFindEachOther(t *testing.T) {
	t.Parallel()
	service := harness.Start(t, harness.Options{})
	service.MustCtl(t, "put", sizeKey, "3")
	service.MustCtl(t, "put", "/_etcd/registry/token/members/0", "not a registration")
	c := clustertest.New(t, clustertest.Options{
		Kinds: []harness.Kind{harness.Troupe, harness.Etcd, harness.Troupe}, Args: flags(service.URL),
	})
	c.Members[0].Launch(t)
	waitLog(t, c.Members[0].Server, waiting)
	c.Start(t)
	c.AdvanceLog(t, 1)
	c.Converge(t)

	// A member with a WAL does not need the service.
	service.Kill(t)
	c.Members[0].Terminate(t)
	c.Start(t)
	c.Converge(t)
}
