//go:build slow

package troupectl

import (
	"crypto/x509"
	"errors"
	"strconv"
	"strings"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/testpki"
)

// In a cluster from init, users have certificates and no passwords.
func TestCertificateUsers_PromoteThroughAFollowerAndGetAdvice(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "it relies on the error with which troupe's follower refuses")
	t.Parallel()
	ca := testpki.NewCA("ca")
	cluster := clustertest.Start(t, clustertest.Options{CA: ca, Args: []string{"--bcrypt-cost=4"}})
	c := troupectl(t, cluster.Others(cluster.Leader(t))[0].URL)
	learner := strconv.FormatUint(cluster.AddLearner(t, harness.Troupe).ID, 16)
	cluster.EnableAuth(t)
	as := func(user string, args ...string) []string {
		files, err := ca.Issue(testpki.Spec{CN: user, Usage: x509.ExtKeyUsageClientAuth}).Write(t.TempDir(), ca)
		must(t, err)
		return append(args, files.ClientFlags()...)
	}

	c.ok(t, as("root", "user", "add", "app", "--no-password")...)
	c.ok(t, as("root", "user", "add", "web:old")...)
	c.stdin = "secret\nsecret\n"
	equal(t, c.run(t, as("root", "user", "passwd", "web")...), harness.Output{Stdout: "Password updated\n"})
	c.fails(t, "can never get one", as("root", "user", "passwd", "app")...)
	c.fails(t, "use its --cert and --key without --user", as("app", "get", "a", "--user=app:secret")...)
	c.fails(t, "use another --user or --cert", as("app", "member", "promote", learner)...)

	harness.Eventually(t, waitTimeout, "the promotion", func() error {
		out := c.run(t, as("root", "member", "promote", learner)...)
		if !strings.Contains(out.Stdout, "promoted in") {
			return errors.New(out.Stderr)
		}
		return nil
	})
}
