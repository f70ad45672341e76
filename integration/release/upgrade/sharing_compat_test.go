//go:build compat

package upgrade

import (
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/testpki"
)

func (c *continuous) useKey(t *testing.T, m *clustertest.Member, key string, args ...string) {
	m.SetArgs(append(c.keyArgs(t, filepath.Join(c.root, storeDir), key), args...)...)
}

// requireOnlyKey writes a value, and requires that one key reads it from the archive, and that the other one does not.
func (c *continuous) requireOnlyKey(t *testing.T, reads, replaced string) {
	t.Helper()
	value := "written under " + reads + " instead of " + replaced
	set(t, c.Members[0], "secret", value)
	export := func(key string) string {
		return harness.Run(t, harness.Command{Program: c.program, Args: []string{"backup", "export", "secret", "--url",
			filepath.Join(c.root, storeDir), "--identity-file", filepath.Join(c.root, key+".key")}}).Stdout
	}
	harness.Eventually(t, clustertest.Timeout, "the key "+reads+" reads the latest moment", func() error {
		if !strings.Contains(export(reads), value) {
			return errors.New("it does not")
		}
		return nil
	})
	if strings.Contains(export(replaced), value) {
		t.Errorf("the replaced key %s reads the latest moment", replaced)
	}
}

func newKeyed(t *testing.T, o clustertest.Options) *continuous {
	for _, kind := range append(o.Kinds, harness.Troupe) {
		_, err := harness.BinaryPath(kind) // or it would be built while a member is down
		must(t, err)
	}
	return &continuous{Cluster: clustertest.New(t, o), root: t.TempDir(), program: harness.TroupeCtlPath(t)}
}

// The databases still have the first key as the agreed one when the members are upgraded again.
func TestSharing_AKeyThatTheLastReleaseHasReplacedStaysReplaced(t *testing.T) {
	t.Parallel()
	harness.RequireLastRelease(t)
	c := newKeyed(t, clustertest.Options{Kinds: clustertest.Of(3, harness.LastRelease), SoundFiles: true})
	for _, m := range c.Members {
		c.useKey(t, m, "first")
	}
	c.Start(t)
	load := c.StartWorkload(t, 1)
	roll := func(kind harness.Kind) {
		for _, m := range c.Members {
			m.Swap(t, kind)
			load.Progress(t, 5)
			if failures := m.Metric(t, "troupe_archive_failures_total"); failures > 0 {
				t.Errorf("%s has failed to archive %v times", m, failures)
			}
		}
	}
	roll(harness.Troupe)
	roll(harness.LastRelease)
	for _, m := range c.Members {
		c.useKey(t, m, "second")
	}
	roll(harness.LastRelease)
	for _, m := range c.Members {
		m.Swap(t, harness.Troupe)
		c.requireOnlyKey(t, "second", "first")
		awaitOverridden(t, m, "backup-encrypt-to", false)
		c.Converge(t)
	}
	c.useKey(t, c.Members[0], "first")
	c.Members[0].Swap(t, harness.Troupe)
	awaitOverridden(t, c.Members[0], "backup-encrypt-to", true)
	load.Check(t)
}

// One of two members has the old key, which is also the agreed one in the snapshot. So there is no majority.
func TestSharing_ASnapshotFromBeforeAKeyChangeDoesNotBringTheKeyBack(t *testing.T) {
	t.Parallel()
	c := newKeyed(t, clustertest.Options{Kinds: clustertest.Of(2, harness.Troupe)})
	for _, m := range c.Members {
		c.useKey(t, m, "old")
	}
	c.Start(t)
	snapshot := filepath.Join(c.root, "snapshot.db")
	ctl := func(args ...string) {
		if out := harness.Run(t, harness.Command{Program: c.program, Args: args}); out.Code != 0 {
			t.Fatalf("%+v", out)
		}
	}
	ctl("snapshot", "save", snapshot, "--endpoints", c.Members[0].URL)
	stop(t, c.Cluster)
	must(t, os.RemoveAll(filepath.Join(c.root, storeDir)))
	for _, m := range c.Members {
		must(t, os.RemoveAll(m.Dir))
		ctl("snapshot", "restore", snapshot, "--data-dir", m.Dir, "--name", m.Name, "--initial-cluster", c.InitialCluster(),
			"--initial-advertise-peer-urls", m.PeerURL)
	}
	c.useKey(t, c.Members[0], "new")
	c.useKey(t, c.Members[1], "old", "--backup-flush-interval=1h") // so that it does not take over
	c.Start(t)
	c.Converge(t)
	c.requireOnlyKey(t, "new", "old")
	awaitOverridden(t, c.Members[0], "backup-encrypt-to", false)
}

// m3 runs another program while the others share a revocation. m2 then runs that program on files that contain it.
func TestSharing_RevocationsReachAMemberThatHasRunAnotherProgram(t *testing.T) {
	t.Parallel()
	harness.RequireLastRelease(t)
	for _, kind := range []harness.Kind{harness.Etcd35, harness.Etcd36, harness.Etcd, harness.LastRelease} {
		t.Run(kind.String(), func(t *testing.T) {
			t.Parallel()
			ca, list := testpki.NewCA("ca"), filepath.Join(t.TempDir(), "crl")
			c := newKeyed(t, clustertest.Options{Kinds: clustertest.Of(3, kind), CA: ca})
			must(t, testpki.Replace(list, ca.CRL()))
			c.Start(t)
			m1, m2, m3 := c.Members[0], c.Members[1], c.Members[2]
			c.useKey(t, m1, "key", "--client-crl-file", list)
			c.useKey(t, m2, "key")
			m1.Swap(t, harness.Troupe)
			m2.Swap(t, harness.Troupe)
			c.MoveLeader(t, m3)
			must(t, testpki.Replace(list, ca.CRL(ca.Issue(testpki.Spec{CN: "app", Usage: x509.ExtKeyUsageClientAuth}).Cert)))
			awaitOverridden(t, m2, "client-crl-file", true)
			c.requireOnlyKey(t, "key", "none")
			c.Converge(t)

			m2.SetArgs()
			m2.Swap(t, kind)
			set(t, m2, "after", "the way back")
			c.Converge(t)
			m3.Swap(t, harness.Troupe)
			awaitOverridden(t, m3, "client-crl-file", true)
			c.Converge(t)
		})
	}
}
