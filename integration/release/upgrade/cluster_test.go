//go:build slow

package upgrade

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// The files in a release's folder under testdata.
const (
	clusterArchive = "cluster.zip"
	clusterListing = "cluster.txt"
	backupListing  = "backup.txt"
)

// forEachRelease runs test in parallel for each folder that holds a cluster. The archive is unpacked in root.
func forEachRelease(t *testing.T, test func(t *testing.T, release, root string)) {
	t.Parallel()
	backups, err := filepath.Glob(filepath.Join("testdata", "*", clusterArchive))
	if len(backups) == 0 {
		t.Fatalf("no cluster in testdata (error: %v)", err)
	}
	for _, backup := range backups {
		release := filepath.Dir(backup)
		t.Run(filepath.Base(release), func(t *testing.T) {
			t.Parallel()
			root := t.TempDir()
			unpack(t, backup, root)
			test(t, release, root)
		})
	}
}

// newCluster prepares three members with their data directories in root, which is also their working directory.
// A data directory records the peer URLs, so these name Unix sockets in the working directory: no two runs share them.
func newCluster(t *testing.T, root string) *clustertest.Cluster {
	c := clustertest.New(t, clustertest.Options{SoundFiles: true})
	for _, m := range c.Members {
		m.Dir, m.PeerURL = filepath.Join(root, m.Name), "unix://"+m.Name+":2380"
	}
	setArgs(c, c.Members)
	return c
}

// setArgs sets the flags that members of a cluster from newCluster use at their next start.
func setArgs(c *clustertest.Cluster, members []*clustertest.Member, args ...string) {
	for _, m := range members {
		m.Args = append([]string{"--listen-peer-urls", m.PeerURL, "--initial-cluster", c.InitialCluster()}, args...)
	}
}

func TestCluster_OpensWholeAndSurvivesALeaderKill(t *testing.T) {
	harness.Slow(t)
	forEachRelease(t, func(t *testing.T, release, root string) {
		listing := filepath.Join(release, clusterListing)
		c := newCluster(t, root)
		for _, m := range c.Members {
			requireCrashImage(t, m.Dir, listing)
		}
		c.ActAsRoot()
		c.Start(t)
		for _, m := range c.Members {
			c.MoveLeader(t, m) // only the leader answers from its own lease table
			requireListing(t, listing, clusterContents(t, m))
			requireAccess(t, m)
		}

		leader := c.Leader(t)
		put(t, leader, "before the kill")
		leader.Kill(t)
		put(t, c.Leader(t), "after the kill")
		leader.Start(t)
		c.Converge(t)
		clustertest.Retry(t, "read both new keys", func(ctx context.Context) error {
			r, err := leader.API.Range(ctx, &pb.RangeRequest{Key: []byte("new/"), RangeEnd: []byte("new0")})
			if err == nil && r.Count != 2 {
				t.Fatalf("%s has the new keys %v, want two", leader, r.Kvs)
			}
			return err
		})
	})
}

// put writes a new key and attaches it to a lease of the fixture.
func put(t *testing.T, m *clustertest.Member, name string) {
	t.Helper()
	clustertest.Retry(t, "put "+name, func(ctx context.Context) error {
		_, err := m.API.Put(ctx, &pb.PutRequest{Key: []byte("new/" + name), Lease: 2})
		return err
	})
}

func requireListing(t *testing.T, path, got string) {
	t.Helper()
	want, err := os.ReadFile(path)
	must(t, err)
	if got != string(want) {
		t.Fatalf("the member differs from %s; it holds:\n%s", path, got)
	}
}

// clusterContents lists everything that a member of the old cluster must still have.
func clusterContents(t *testing.T, m *clustertest.Member) string {
	var members strings.Builder
	clustertest.Retry(t, "list the members", func(ctx context.Context) error {
		list, err := m.API.MemberList(ctx, &pb.MemberListRequest{Linearizable: true})
		for _, one := range list.GetMembers() {
			fmt.Fprintf(&members, "member %x %s %q learner %t\n", one.ID, one.Name, one.PeerURLs, one.IsLearner)
		}
		return err
	})
	return contents(t, m) + authContents(t, m) + members.String()
}

// backupContents leaves out the cluster ID and the members, which a restore replaces.
func backupContents(t *testing.T, m *clustertest.Member) string {
	_, rest, _ := strings.Cut(contents(t, m), " revision ")
	return "revision " + rest + authContents(t, m)
}

// authContents lists the users with their roles, and the roles with their permissions.
func authContents(t *testing.T, m *clustertest.Member) string {
	var out strings.Builder
	clustertest.Retry(t, "list users and roles", func(ctx context.Context) error {
		out.Reset()
		status, errStatus := m.API.AuthStatus(ctx, &pb.AuthStatusRequest{})
		users, errUsers := m.API.UserList(ctx, &pb.AuthUserListRequest{})
		roles, errRoles := m.API.RoleList(ctx, &pb.AuthRoleListRequest{})
		if err := errors.Join(errStatus, errUsers, errRoles); err != nil {
			return err
		}
		fmt.Fprintf(&out, "auth enabled %t revision %d\n", status.Enabled, status.AuthRevision)
		for _, name := range users.Users {
			user, err := m.API.UserGet(ctx, &pb.AuthUserGetRequest{Name: name})
			if err != nil {
				return err
			}
			fmt.Fprintf(&out, "user %s roles %q\n", name, user.Roles)
		}
		for _, name := range roles.Roles {
			role, err := m.API.RoleGet(ctx, &pb.AuthRoleGetRequest{Role: name})
			if err != nil {
				return err
			}
			fmt.Fprintf(&out, "role %s\n", name)
			for _, p := range role.Perm {
				fmt.Fprintf(&out, "role %s may %s %q to %q\n", name, p.PermType, p.Key, p.RangeEnd)
			}
		}
		return nil
	})
	return out.String()
}

// requireAccess checks that the stored passwords and permissions are enforced. It changes no key.
func requireAccess(t *testing.T, m *clustertest.Member) {
	t.Helper()
	denied := rpctypes.ErrGRPCPermissionDenied
	for _, c := range []struct {
		user, password, key string
		write               bool
		want                error
	}{
		{"", "", "key/5", false, rpctypes.ErrGRPCUserEmpty},
		{"alice", "alice-password", "key/absent", true, nil},
		{"alice", "alice-password", "leased/2", false, denied},
		{"alice", "bob-password", "key/5", false, rpctypes.ErrGRPCAuthFailed},
		{"bob", "bob-password", "leased/2", false, nil},
		{"bob", "bob-password", "key/5", false, nil},
		{"bob", "bob-password", "key/absent", true, denied},
		{"bob", "replaced-password", "key/5", false, rpctypes.ErrGRPCAuthFailed},
	} {
		what := fmt.Sprintf("%q with password %q on %s (write: %t) at %s", c.user, c.password, c.key, c.write, m)
		clustertest.Retry(t, what, func(ctx context.Context) error {
			ctx, err := logIn(ctx, m, c.user, c.password)
			if err == nil && c.write {
				_, err = m.API.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: []byte(c.key)})
			} else if err == nil {
				_, err = m.API.Range(ctx, &pb.RangeRequest{Key: []byte(c.key)})
			}
			switch {
			case errors.Is(err, c.want):
				return nil
			case err == nil, errors.Is(err, denied), errors.Is(err, rpctypes.ErrGRPCAuthFailed):
				t.Fatalf("%s: got %v, want %v", what, err, c.want)
			}
			return err // no verdict, as during an election
		})
	}
}

// logIn returns a context for calls as the user, or for anonymous calls if the name is empty.
func logIn(ctx context.Context, m *clustertest.Member, user, password string) (context.Context, error) {
	ctx = clustertest.WithToken(ctx, "")
	if user == "" {
		return ctx, nil
	}
	r, err := m.API.Authenticate(ctx, &pb.AuthenticateRequest{Name: user, Password: password})
	return clustertest.WithToken(ctx, r.GetToken()), err
}
