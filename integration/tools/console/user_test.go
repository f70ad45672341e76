//go:build slow

package console

import (
	"crypto/x509"
	"net/http"
	"strings"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/testpki"
)

// The shell has root's certificate, and the console is to lend only alice's rights.
func TestUser_IsNeverThatOfTheCertificate(t *testing.T) {
	harness.Slow(t)
	ca := testpki.NewCA("ca")
	c := clustertest.Start(t, clustertest.Options{CA: ca, Args: []string{"--bcrypt-cost=4"}})
	root, err := ca.Issue(testpki.Spec{CN: "root", Usage: x509.ExtKeyUsageClientAuth}).Write(t.TempDir(), ca)
	must(t, err)
	survivor := c.Members[0]
	with := func(words string) []string {
		return append(append(root.ClientFlags(), "--endpoints="+survivor.URL), strings.Fields(words)...)
	}
	asRoot := func(lines ...string) {
		for _, line := range lines {
			args := with(line + " --dial-timeout=1m --command-timeout=1m")
			if out := harness.Run(t, harness.Command{Program: harness.TroupeCtlPath(t), Args: args}); out.Code != 0 {
				t.Fatalf("%s: %+v", line, out)
			}
		}
	}
	asRoot("put /payroll hunter2", "put /alice/a hers", "user add root --no-password", "user add alice:apple",
		"role add alice", "role grant-permission alice read /alice/ --prefix", "user grant-role alice alice")

	early := startUI(t, with("--user=alice:apple")...) // it gets no token, because authentication is off
	asRoot("auth enable")
	early.get("key?key=/payroll").is(http.StatusForbidden, "!hunter2")
	early.get("key?key=/alice/a").is(http.StatusOK, "hers")

	c.Members[1].Kill(t)
	c.Members[2].Kill(t)
	harness.Eventually(t, waitTimeout, "the quorum is lost", func() error {
		_, page := survivor.Page(t, "/metrics")
		return contains(page, "etcd_server_has_leader 0")
	})
	late := startUI(t, with("--user=alice:apple --dial-timeout=1s --command-timeout=5s")...)
	must(t, contains(late.get("key?key=/payroll").body, "!hunter2"))
	late.get("members").is(http.StatusOK, "no quorum")
	must(t, contains(late.get("leases").body, "!Keys come from"))
	late.post("doctor", "").is(http.StatusOK, "quorum")
	if !harness.EtcdStandsIn() { // etcd checks no password without a quorum
		late.get("key?key=/alice/a").is(http.StatusOK, "hers")
		for key, want := range map[string]string{"/alice/a": "hers", "/payroll": "permission denied"} {
			args := with("get --consistency=s --user=alice:apple --dial-timeout=1s --command-timeout=2s " + key)
			out := harness.Run(t, harness.Command{Program: harness.TroupeCtlPath(t), Args: args})
			must(t, contains(out.Stdout+out.Stderr, want))
		}
	}
	wrong := startUI(t, with("--user=alice:wrong --dial-timeout=1s --command-timeout=2s")...)
	must(t, contains(wrong.get("key?key=/alice/a").body, "!hers"))
}
