//go:build slow

package upgrade

import (
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// A release with continuous backup has KIND.zip and KIND.txt for each of these kinds.
const (
	plainKind     = "continuous-plain"
	encryptedKind = "continuous-encrypted"
)

// The files in such a zip, beside the data directory m1.
const (
	storeDir     = "archive"
	identityFile = "identity.txt" // only if encrypted
	// listFile is what the release's `troupectl backup list -w json` printed.
	listFile = "list.json"
	// earlierListing is what the member served at a revision between the first two bases.
	earlierListing = "earlier.txt"
)

// continuous is a cluster that archives, and the directory that holds its data and its archive.
type continuous struct {
	*clustertest.Cluster
	root, program string // program is troupectl
	encrypted     bool
}

func newContinuous(t *testing.T, root, kind, program string) *continuous {
	c := clustertest.New(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe)})
	c.Members[0].Dir, c.Members[0].PeerURL = filepath.Join(root, "m1"), "unix://m1:2380"
	return &continuous{Cluster: c, root: root, program: program, encrypted: kind == encryptedKind}
}

// start starts the members with continuous backup.
func (c *continuous) start(t *testing.T, args ...string) {
	setArgs(c.Cluster, c.Members, append(args, c.backupArgs(t)...)...)
	c.Start(t)
}

func (c *continuous) backupArgs(t *testing.T) []string {
	args := []string{"--backup-url", filepath.Join(c.root, storeDir), "--backup-flush-interval=100ms",
		"--backup-retention=0"} // the fixture gets older every day
	if c.encrypted {
		identity, err := os.ReadFile(filepath.Join(c.root, identityFile))
		must(t, err)
		_, public, _ := strings.Cut(string(identity), "public key: ")
		args = append(args, "--backup-encrypt-to", strings.Fields(public)[0])
	}
	return args
}

// backup runs `troupectl backup` on the archive, and returns its JSON.
func (c *continuous) backup(t *testing.T, args ...string) (string, error) {
	args = slices.Concat([]string{"backup"}, args, []string{"-w", "json", "--url", filepath.Join(c.root, storeDir)})
	if c.encrypted && args[1] != "list" {
		args = append(args, "--identity-file", filepath.Join(c.root, identityFile))
	}
	out := harness.Run(t, harness.Command{Program: c.program, Args: args})
	if out.Code != 0 {
		return "", fmt.Errorf("troupectl %q: %+v", args, out)
	}
	return out.Stdout, nil
}

// report is the JSON of `backup list` and `backup verify`.
type report struct {
	Chains []struct {
		Chain, Cluster, Series, Gap string
		Bytes                       int64
		Encrypted                   bool
		Faults                      []string
		Spans                       []struct {
			From, To restorePoint
			Bases    []restorePoint
		}
	}
	BasesCompared int `json:"bases_compared"`
}

type restorePoint struct {
	Index, Revision int64
	Time            string
}

// awaitSpan waits until the archive is one chain with one span, which reaches the revision and has so many bases.
func (c *continuous) awaitSpan(t *testing.T, revision int64, bases int) (r report) {
	t.Helper()
	harness.Eventually(t, clustertest.Timeout, "the archive is complete", func() error {
		text, err := c.backup(t, "verify")
		if err != nil {
			return err
		}
		must(t, json.Unmarshal([]byte(text), &r))
		if len(r.Chains) != 1 || len(r.Chains[0].Spans) != 1 || r.Chains[0].Spans[0].To.Revision < revision ||
			len(r.Chains[0].Spans[0].Bases) < bases {
			return fmt.Errorf("got %s, want one span to revision %d with %d bases", text, revision, bases)
		}
		return nil
	})
	return r
}

// restore starts a new member from a moment of the archive.
func (c *continuous) restore(t *testing.T, auth bool, restorePoint ...string) *clustertest.Member {
	restored := clustertest.New(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe)})
	m := restored.Members[0]
	_, err := c.backup(t, append([]string{"restore", "--data-dir", m.Dir, "--name", m.Name, "--bump-revision=0",
		"--initial-cluster", restored.InitialCluster(), "--initial-advertise-peer-urls", m.PeerURL}, restorePoint...)...)
	must(t, err)
	if auth {
		restored.ActAsRoot()
	}
	restored.Start(t)
	return m
}

// objects returns the contents of the archive by name.
func (c *continuous) objects(t *testing.T) map[string]string {
	all, store := map[string]string{}, os.DirFS(filepath.Join(c.root, storeDir))
	must(t, fs.WalkDir(store, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := fs.ReadFile(store, name)
		all[name] = string(data)
		return err
	}))
	return all
}

// requireObjects requires that the archive still holds these objects.
func (c *continuous) requireObjects(t *testing.T, before map[string]string) {
	t.Helper()
	after := c.objects(t)
	if maps.DeleteFunc(before, func(name, data string) bool { return after[name] == data }); len(before) > 0 {
		t.Errorf("changed or deleted: %q", slices.Sorted(maps.Keys(before)))
	}
}

// forEachBackup runs test in parallel for each stored archive. The listing is what its member served at the end.
func forEachBackup(t *testing.T, test func(t *testing.T, c *continuous, listing string)) {
	forEachFixture(t, []string{plainKind, encryptedKind}, func(t *testing.T, kind, root, listing string) {
		test(t, newContinuous(t, root, kind, harness.TroupeCtlPath(t)), listing)
	})
}

// forEachFixture runs test in parallel for each KIND.zip, which is unpacked in root. The listing is KIND.txt.
func forEachFixture(t *testing.T, kinds []string, test func(t *testing.T, kind, root, listing string)) {
	t.Parallel()
	for _, kind := range kinds {
		paths, err := filepath.Glob(filepath.Join("testdata", "*", kind+".zip"))
		if len(paths) == 0 {
			t.Fatalf("no %s.zip in testdata (error: %v)", kind, err)
		}
		for _, path := range paths {
			t.Run(filepath.Base(filepath.Dir(path))+"/"+kind, func(t *testing.T) {
				t.Parallel()
				root := t.TempDir()
				unpack(t, path, root)
				test(t, kind, root, strings.TrimSuffix(path, "zip")+"txt")
			})
		}
	}
}

func TestContinuousBackup_ListsVerifiesAndRestoresExactly(t *testing.T) {
	harness.Slow(t)
	forEachBackup(t, func(t *testing.T, c *continuous, listing string) {
		var want, got report
		stored, err := os.ReadFile(filepath.Join(c.root, listFile))
		must(t, err)
		must(t, json.Unmarshal(stored, &want))
		listed, err := c.backup(t, "list")
		must(t, err)
		must(t, json.Unmarshal([]byte(listed), &got))
		if fmt.Sprint(got) != fmt.Sprint(want) || got.Chains[0].Encrypted != c.encrypted {
			t.Errorf("the list is %s, and was %s", listed, stored)
		}
		if verified := c.awaitSpan(t, 0, 2); verified.BasesCompared == 0 {
			t.Errorf("no replay was compared with a base: %+v", verified)
		}

		path := filepath.Join(c.root, earlierListing)
		earlier, err := os.ReadFile(path)
		must(t, err)
		revision := strings.Fields(string(earlier))[1]
		requireListing(t, path, backupContents(t, c.restore(t, false, "--to-revision", revision, "--users=moment")))
		latest := c.restore(t, true)
		requireListing(t, listing, backupContents(t, latest))
		requireAccess(t, latest)
	})
}

func TestContinuousBackup_ItsMemberContinuesTheChain(t *testing.T) {
	harness.Slow(t)
	forEachBackup(t, func(t *testing.T, c *continuous, listing string) {
		m, before := c.Members[0], c.objects(t)
		chainsFile := filepath.Join(m.Dir, "member", "backup-chains")
		chains, err := os.ReadFile(chainsFile)
		must(t, err)
		c.ActAsRoot()
		c.start(t)
		requireListing(t, listing, backupContents(t, m))
		put(t, m, "after the upgrade")
		c.awaitSpan(t, revision(t, m), 2)
		want := backupContents(t, m)
		m.Terminate(t)

		if got := backupContents(t, c.restore(t, true)); got != want {
			t.Errorf("the restored member holds:\n%s\nwant:\n%s", got, want)
		}
		c.requireObjects(t, before)
		if now, err := os.ReadFile(chainsFile); string(now) != string(chains) {
			t.Errorf("backup-chains changed from %q to %q (error: %v)", chains, now, err)
		}
	})
}

func revision(t *testing.T, m *clustertest.Member) (revision int64) {
	clustertest.Retry(t, "read the revision", func(ctx context.Context) error {
		r, err := m.API.Range(ctx, &pb.RangeRequest{Key: []byte("key")})
		revision = r.GetHeader().GetRevision()
		return err
	})
	return revision
}
