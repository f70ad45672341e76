//go:build slow

package continuousbackup

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"filippo.io/age"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// quick shortens elections and logins. The shortest lease still lasts one second.
var quick = []string{"--heartbeat-interval=50", "--election-timeout=500", "--bcrypt-cost=4"}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// backup is an encrypted archive in some store.
type backup struct {
	url string
	// env holds the store's credentials, for members and for troupectl.
	env                     []string
	publicKey, identityFile string
}

func newBackup(t *testing.T, url string, env ...string) backup {
	key, err := age.GenerateX25519Identity()
	must(t, err)
	b := backup{url, env, key.Recipient().String(), filepath.Join(t.TempDir(), "key")}
	must(t, os.WriteFile(b.identityFile, []byte(key.String()+"\n"), 0o600))
	return b
}

// flags make a member archive often.
func (b backup) flags(more ...string) []string {
	return slices.Concat(quick,
		[]string{"--backup-url", b.url, "--backup-encrypt-to", b.publicKey, "--backup-flush-interval=100ms"}, more)
}

// run runs a subcommand of troupectl backup, which must succeed, and returns its output.
func (b backup) run(t *testing.T, command string, args ...string) string {
	t.Helper()
	return troupectl(t, b.env,
		slices.Concat([]string{"backup", command, "--url", b.url, "--identity-file", b.identityFile}, args)...)
}

func troupectl(t *testing.T, env []string, args ...string) string {
	t.Helper()
	out := harness.Run(t, harness.Command{Program: harness.TroupeCtlPath(t), Args: args, Env: env})
	if out.Code != 0 {
		t.Fatalf("troupectl %q: %+v", args, out)
	}
	return out.Stdout
}

// chain is the part of the output of backup list that the tests use.
type chain struct {
	Chain, Series, Gap string
	Spans              []struct {
		To    struct{ Index uint64 }
		Bases []struct{ Revision int64 }
	}
	Faults []string
}

// unbrokenChains requires n chains, each restorable from end to end and none begun after a gap.
func (b backup) unbrokenChains(t *testing.T, n int) []chain {
	t.Helper()
	var list struct{ Chains []chain }
	text := b.run(t, "list", "-wjson")
	must(t, json.Unmarshal([]byte(text), &list))
	broken := func(c chain) bool { return len(c.Spans) != 1 || c.Gap != "" || len(c.Faults) > 0 }
	if len(list.Chains) != n || slices.ContainsFunc(list.Chains, broken) {
		t.Fatalf("want %d unbroken chains: %s", n, text)
	}
	return list.Chains
}

// into returns the flags that restore the data directory of a member.
func into(c *clustertest.Cluster, m *clustertest.Member) []string {
	return []string{"--data-dir", m.Dir, "--name", m.Name, "--initial-cluster", c.InitialCluster(),
		"--initial-advertise-peer-urls", m.PeerURL}
}

// newSingle prepares a cluster of one member to restore into. It logs in as root if the data asks for that.
func newSingle(t *testing.T, kind harness.Kind) (*clustertest.Cluster, *clustertest.Member) {
	c := clustertest.New(t, clustertest.Options{
		Kinds: clustertest.Of(1, kind), Args: []string{"--heartbeat-interval=20", "--election-timeout=100"},
	})
	c.ActAsRoot()
	return c, c.Members[0]
}

// awaitMetric waits until a live member reports at least the value, and returns that member.
func awaitMetric(t *testing.T, c *clustertest.Cluster, name string, least float64) (found *clustertest.Member) {
	t.Helper()
	clustertest.Retry(t, fmt.Sprint(name, " reaches ", least), func(context.Context) error {
		var values []float64
		for _, found = range c.Live(t) {
			if values = append(values, found.Metric(t, name)); slices.Max(values) >= least {
				return nil
			}
		}
		return fmt.Errorf("the members report %v", values)
	})
	return found
}

func awaitOn(t *testing.T, m *clustertest.Member, name string, least float64) {
	t.Helper()
	clustertest.Retry(t, fmt.Sprint(name, " of ", m, " reaches ", least), func(context.Context) error {
		if value := m.Metric(t, name); value < least {
			return fmt.Errorf("it is %v", value)
		}
		return nil
	})
}

func awaitBackedUp(t *testing.T, c *clustertest.Cluster, revision int64) {
	t.Helper()
	awaitMetric(t, c, "troupe_archive_revision", float64(revision))
}

func put(t *testing.T, m *clustertest.Member, key string) (revision int64) {
	t.Helper()
	clustertest.Retry(t, "put "+key, func(ctx context.Context) error {
		r, err := m.API.Put(ctx, &pb.PutRequest{Key: []byte(key), Value: []byte("value of " + key)})
		revision = r.GetHeader().GetRevision()
		return err
	})
	return revision
}

// destroy kills every member and deletes its data.
func destroy(t *testing.T, c *clustertest.Cluster) {
	for _, m := range c.Members {
		m.Kill(t)
	}
	for _, m := range c.Members {
		must(t, os.RemoveAll(m.Dir))
	}
}
