//go:build slow

package console

import (
	"net/http"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func TestMembers_DenialIsNoOutage(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{
		Kinds: clustertest.Of(1, harness.Troupe), Args: []string{"--bcrypt-cost=4"},
	})
	c.EnableAuth(t)
	u := startUI(t, "--endpoints="+c.Members[0].URL)
	harness.Eventually(t, patience, "the denial", func() error {
		return contains(u.get("members").is(http.StatusOK).body, "Access denied", "!No member answers", "!no answer")
	})
}
