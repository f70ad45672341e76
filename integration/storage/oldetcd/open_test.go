//go:build slow

package oldetcd

import (
	"context"
	"crypto/sha256"
	"io"
	"io/fs"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/harness"
)

func eachFixture(t *testing.T, test func(t *testing.T, root string, want expected)) {
	fixtures, err := filepath.Glob("testdata/*.zip")
	if err != nil || len(fixtures) == 0 {
		t.Fatalf("no fixtures: %v", err)
	}
	for _, fixture := range fixtures {
		t.Run(strings.TrimSuffix(filepath.Base(fixture), ".zip"), func(t *testing.T) {
			t.Parallel()
			root, want := unpack(t, fixture)
			test(t, root, want)
		})
	}
}

func requireState(t *testing.T, when string, got, want state) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("%s:\n got %+v\nwant %+v", when, got, want)
	}
}

func troupectl(t *testing.T, args ...string) string {
	t.Helper()
	out := harness.Run(t, harness.Command{Program: harness.TroupeCtlPath(t), Args: args})
	if out.Code != 0 {
		t.Fatalf("troupectl %s: %+v", args, out)
	}
	return out.Stdout
}

func TestDirectories_OpenWholeOrAreRefusedUnchanged(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	eachFixture(t, func(t *testing.T, root string, want expected) {
		var members []*harness.Server
		for _, name := range want.Names {
			members = append(members, newMember(t, root, name))
		}
		report := harness.Run(t, harness.Command{Program: harness.TroupeCtlPath(t),
			Args: []string{"data", "verify", members[0].Dir}})
		if sound := want.Refusal == ""; sound != (report.Code == 0) || sound != strings.Contains(report.Stdout, "No damage") {
			t.Errorf("data verify: %+v", report)
		}
		if want.Refusal != "" {
			requireRefusal(t, members[0], report.Stdout, want.Refusal)
			return
		}
		startAll(t, members)
		for _, s := range members {
			requireState(t, "first start", readState(t, s), want.State)
		}
		asRoot(t, members[0], "a write", func(ctx context.Context, c *clientv3.Client) error {
			_, err := c.Put(ctx, "new", "troupe")
			return err
		})
		if len(want.State.Members) == 1 {
			members = append(members, join(t, root, members[0]))
		}
		written := readState(t, members[0])
		for _, s := range members {
			s.Kill(t)
		}
		startAll(t, members)
		requireState(t, "second start", readState(t, members[len(members)-1]), written)
	})
}

func requireRefusal(t *testing.T, s *harness.Server, report, reason string) {
	t.Helper()
	before := checksums(t, s.Dir)
	must(t, s.Launch())
	code, said := s.ExitCode(t), s.Log().Ending()
	for _, text := range []string{report, said} {
		if code == 0 || !strings.Contains(text, reason) || !strings.Contains(text, "sound; keep it") {
			t.Errorf("exit code %d, and no %q with its advice in:\n%s", code, reason, text)
		}
	}
	if !maps.Equal(before, checksums(t, s.Dir)) {
		t.Error("the refused directory was changed")
	}
}

func TestDirectory_IsRefusedUnchangedWhileAPeerRuns34(t *testing.T) {
	harness.Slow(t)
	root, want := unpack(t, "testdata/3.4-three-stopped.zip")
	s := newMember(t, root, want.Names[0])
	t.Chdir(root) // the socket's full path may be too long
	peer := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"etcdserver":"3.4.23","etcdcluster":"3.4.0"}`)
	}))
	must(t, peer.Listener.Close())
	peer.Listener = ok(net.Listen("unix", strings.TrimPrefix(peerURL(want.Names[1]), "unix://")))(t)
	peer.Start()
	defer peer.Close()
	before := checksums(t, s.Dir)
	must(t, s.Launch())
	if code := s.ExitCode(t); code == 0 || !s.Log().Contains("only with etcd 3.5 or later") {
		t.Errorf("exit code %d, want a refusal", code)
	}
	if !maps.Equal(before, checksums(t, s.Dir)) {
		t.Error("the refused directory was changed")
	}
}

func checksums(t *testing.T, dir string) map[string]string {
	t.Helper()
	sums := map[string]string{}
	must(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		file, hash := ok(os.Open(path))(t), sha256.New()
		defer file.Close()
		_, err = io.CopyN(hash, file, min(ok(file.Stat())(t).Size(), 1<<20)) // the rest is zeros
		sums[path] = string(hash.Sum(nil))
		return err
	}))
	return sums
}

// join adds a second voter to a cluster of one. It is sent the old etcd's entries, unless a snapshot covers them.
func join(t *testing.T, root string, first *harness.Server) *harness.Server {
	t.Helper()
	asRoot(t, first, "adding a member", func(ctx context.Context, c *clientv3.Client) error {
		_, err := c.MemberAdd(ctx, []string{peerURL("new")})
		return err
	})
	name := filepath.Base(first.Dir)
	s := newMember(t, root, "new", "--initial-cluster-state=existing",
		"--initial-cluster", name+"="+peerURL(name)+",new="+peerURL("new"))
	s.Start(t)
	return s
}

func TestBackups_RestoreWhole(t *testing.T) {
	t.Parallel()
	eachFixture(t, func(t *testing.T, root string, want expected) {
		s := newMember(t, root, "restored")
		troupectl(t, "snapshot", "restore", filepath.Join(root, backupFile), "--data-dir", s.Dir, "--name", "restored",
			"--initial-cluster", "restored="+peerURL("restored"), "--initial-advertise-peer-urls", peerURL("restored"),
			"--bump-revision=0")
		s.Start(t)
		got := readState(t, s)
		if len(got.Members) != 1 {
			t.Errorf("members: %s", got.Members)
		}
		got.Members = want.State.Members
		requireState(t, "after the restore", got, want.State)
	})
}
