//go:build slow

package console

import (
	"net/http"
	"testing"
	"time"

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
	harness.Eventually(t, waitTimeout, "the denial", func() error {
		return contains(u.get("members").is(http.StatusOK).body, "Access denied", "!No member answers", "!no answer")
	})
}

func TestMembers_FollowAChangeOfTheList(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe)})
	u := startUI(t, "--endpoints="+c.Members[0].URL)
	harness.Eventually(t, waitTimeout, "the first list", func() error { return contains(u.get("members").body, "leader") })
	c.Announce(t, c.NewMember(t, harness.Troupe), true)
	// A survey is reused for a second. The very next one must show the change.
	time.Sleep(time.Second)
	if err := contains(u.get("members").body, "1 of 2"); err != nil {
		t.Error(err)
	}
}
