//go:build slow

package upgrade

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/testpki"
)

// A release whose members share their settings has KIND.zip for this kind.
const sharingKind = "sharing"

// The members store a hash of their --backup-url. This one names the archive in each run's own directory.
const sharedStore = "/proc/self/cwd/" + storeDir

// publicKey returns the public key of NAME.key in root, and creates that file if it is missing.
func (c *continuous) publicKey(t *testing.T, name string) string {
	path := filepath.Join(c.root, name+".key")
	if _, err := os.Stat(path); err != nil {
		harness.Run(t, harness.Command{Program: c.program, Args: []string{"backup", "keygen", path}})
	}
	identity, err := os.ReadFile(path)
	must(t, err)
	_, public, _ := strings.Cut(string(identity), "public key: ")
	return strings.Fields(public)[0]
}

// keyArgs are a member's flags for a backup that is encrypted to the named key.
func (c *continuous) keyArgs(t *testing.T, url, key string) []string {
	return []string{"--backup-url", url, "--backup-flush-interval=100ms", "--backup-retention=0",
		"--backup-encrypt-to", c.publicKey(t, key)}
}

func awaitOverridden(t *testing.T, m *clustertest.Member, flag string, want bool) {
	t.Helper()
	harness.Eventually(t, clustertest.Timeout, "the report of --"+flag, func() error {
		if got := m.Metric(t, "troupe_setting_overridden", `flag="`+flag+`"`) == 1; got != want {
			return fmt.Errorf("overridden on %s: %t", m, got)
		}
		return nil
	})
}

func (c *continuous) awaitRecordedLoss(t *testing.T) {
	t.Helper()
	harness.Eventually(t, clustertest.Timeout, "backup verify reports the loss", func() error {
		_, err := c.backup(t, "verify", "--identity-file", filepath.Join(c.root, "new.key"))
		if err == nil || !strings.Contains(err.Error(), "have vanished") {
			return errors.Join(errors.New("it does not"), err)
		}
		return nil
	})
}

// newSharing prepares three members that trust ca.crt in root. They also listen with TLS, or that would not apply.
func newSharing(t *testing.T, root, program string) (c *continuous, tlsArgs func(*clustertest.Member) []string) {
	c = &continuous{Cluster: newCluster(t, root), root: root, program: program}
	return c, func(m *clustertest.Member) []string {
		return []string{"--trusted-ca-file", filepath.Join(root, "ca.crt"), "--auto-tls",
			"--listen-client-urls", m.URL + ",unixs://" + m.Name + ":2379"}
	}
}

// writeSharing stores members that have replaced a key and revoked a client, and an archive that records a loss.
func writeSharing(t *testing.T, release string) {
	c, tlsArgs := newSharing(t, t.TempDir(), releasedTroupectl())
	ca, list := testpki.NewCA("clients"), filepath.Join(t.TempDir(), "crl")
	must(t, testpki.Files{CA: filepath.Join(c.root, "ca.crt")}.SetTrusted(ca))
	must(t, os.WriteFile(list, ca.CRL(ca.Issue(testpki.Local("app")).Cert), 0o600))
	for _, key := range []string{"old", "new"} {
		stop(t, c.Cluster)
		for _, m := range c.Members {
			setArgs(c.Cluster, []*clustertest.Member{m}, append(tlsArgs(m), c.keyArgs(t, sharedStore, key)...)...)
		}
		c.Members[0].Args = append(c.Members[0].Args, "--client-crl-file", list)
		c.Start(t)
	}
	awaitOverridden(t, c.Members[1], "client-crl-file", true)
	harness.Eventually(t, clustertest.Timeout, "the archive is restorable", func() error {
		_, err := c.backup(t, "export", "k", "--identity-file", filepath.Join(c.root, "new.key"))
		return err
	})
	chains, err := filepath.Glob(filepath.Join(c.root, storeDir, "*-0001"))
	must(t, err)
	must(t, os.Rename(chains[0], filepath.Join(t.TempDir(), "lost")))
	c.awaitRecordedLoss(t)
	stop(t, c.Cluster)
	for _, m := range c.Members {
		must(t, os.RemoveAll(filepath.Join(m.Dir, "fixtures"))) // the self-signed certificate
	}
	pack(t, c.root, filepath.Join(release, sharingKind+".zip"))
}

// Two of the three members return to the old key, and none has the revocation list.
func TestSharing_KeepsRetiredKeysRevocationsAndTheLoss(t *testing.T) {
	harness.Slow(t)
	forEachFixture(t, []string{sharingKind}, func(t *testing.T, _, root, _ string) {
		c, tlsArgs := newSharing(t, root, harness.TroupeCtlPath(t))
		c.awaitRecordedLoss(t)
		for i, key := range []string{"old", "old", "new"} {
			setArgs(c.Cluster, c.Members[i:i+1], append(tlsArgs(c.Members[i]), c.keyArgs(t, sharedStore, key)...)...)
		}
		c.Start(t)
		c.Converge(t)
		for i, m := range c.Members {
			awaitOverridden(t, m, "client-crl-file", true)
			awaitOverridden(t, m, "backup-encrypt-to", i < 2)
		}
	})
}
