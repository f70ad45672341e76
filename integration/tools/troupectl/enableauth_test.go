//go:build slow

package troupectl

import (
	"strings"
	"sync"
	"testing"

	"troupe/integration/harness"
)

func TestEnableAuth_RunsAtOnceAndAgain(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	s := harness.Start(t, harness.Options{})
	c := troupectl(t, s.Endpoint())
	c.fails(t, "needs --user root", "enable-auth")
	// An interrupted run, or somebody else, has created the user.
	_, err := s.Client(t).UserAdd(harness.Context(t, waitTimeout), "root", "earlier")
	must(t, err)

	root := c.with("ETCDCTL_USER=root", "ETCDCTL_PASSWORD=chosen")
	var runs sync.WaitGroup
	for range 3 {
		runs.Go(func() {
			if out := root.run(t, "enable-auth"); out.Code != 0 {
				t.Errorf("%+v", out)
			}
		})
	}
	runs.Wait()
	if out := c.ok(t, "enable-auth", "--user", "root:later"); !strings.Contains(out, "already enabled") {
		t.Errorf("a later run printed %q", out)
	}
	root.ok(t, "put", "key", "value")
	for _, user := range []string{"root:earlier", "root:later"} {
		c.fails(t, "authentication failed", "get", "key", "--user", user)
	}
}
