//go:build slow

package tls

import (
	"testing"

	"troupe/integration/harness"
	"troupe/integration/testpki"
)

// The other member of the cluster is a second server that trusts another CA.
func TestRejectedMemberIsNotToldToForceANewCluster(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "a member explains why it has no leader")
	ca := testpki.NewCA("ca")
	other, s := harness.New(t, harness.Options{CA: ca}), harness.New(t, harness.Options{CA: ca})
	must(t, other.Certs.SetTrusted(testpki.NewCA("other")))
	other.SetArgs(quickStart...)
	must(t, other.Launch())
	waitLog(t, other, harness.ReadyMessage)
	s.SetArgs(append([]string{"--initial-cluster", "default=" + s.PeerURL + ",other=" + other.PeerURL}, quickStart...)...)
	must(t, s.Launch())
	waitLog(t, s, "could not publish", "member other is running, but it rejects this member's certificate")
}
