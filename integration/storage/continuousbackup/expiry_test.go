//go:build slow

package continuousbackup

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func TestLog_BlamesNobodyForAnExpiry(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	url := t.TempDir()
	c := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe),
		Args: []string{"--bcrypt-cost=4", "--backup-url=" + url, "--backup-flush-interval=200ms"}})
	c.EnableAuth(t)
	run := func(line string) harness.Output {
		return harness.Run(t, harness.Command{Program: harness.TroupeCtlPath(t), Args: strings.Fields(line),
			Env: []string{"ETCDCTL_ENDPOINTS=" + c.Members[0].URL, "ETCDCTL_USER=root:" + clustertest.RootPassword}})
	}
	leased := func(key, ttl string) (lease string) {
		lease = strings.Fields(run("lease grant " + ttl).Stdout)[1]
		run("put " + key + " v --lease " + lease)
		return lease
	}
	want := regexp.MustCompile(`DELETE +root +/revoked .*was revoked.*\n.*DELETE +- +/expired +\(lease \w+ expired\)`)
	harness.Eventually(t, clustertest.Timeout, "a base", func() error { return failure(run("backup base")) })
	run("lease revoke " + leased("/revoked", "600"))
	harness.Eventually(t, clustertest.Timeout, "a leased key", func() error {
		leased("/expired", "2") // a slow machine may lose a lease before its put
		return failure(run("get /expired"))
	})
	harness.Eventually(t, clustertest.Timeout, "both ends in the log", func() error {
		if out := run("backup log / --deletions --url " + url); !want.MatchString(out.Stdout) {
			return fmt.Errorf("%+v", out)
		}
		return nil
	})
}

func failure(out harness.Output) error {
	if out.Code != 0 || out.Stdout == "" {
		return fmt.Errorf("%+v", out)
	}
	return nil
}
