//go:build compat

package files

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"troupe/integration/harness"
)

// clientOf logs in as a user whose password is its name.
func clientOf(t *testing.T, s *harness.Server, user string) *clientv3.Client {
	t.Helper()
	c, err := clientv3.New(clientv3.Config{
		Endpoints: []string{s.Endpoint()}, Username: user, Password: user, DialTimeout: limit, Logger: zap.NewNop(),
	})
	if err != nil {
		t.Fatalf("%s: log in as %s: %v", s.Kind, user, err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// addTenant adds a user who may use the keys that begin with its name, and writes one of them.
func addTenant(t *testing.T, s *harness.Server, name string) {
	t.Helper()
	for _, command := range []string{
		"user add N:N", "role add N", "role grant-permission N readwrite N --prefix", "user grant-role N N",
	} {
		s.MustCtl(t, strings.Fields("--user=root:root --command-timeout=60s "+strings.ReplaceAll(command, "N", name))...)
	}
	if _, err := clientOf(t, s, name).Put(harness.Context(t, limit), name, "v"); err != nil {
		t.Fatal(err)
	}
}

// authAccount checks that every tenant can log in and read only its own keys, and describes the server's state.
func authAccount(t *testing.T, s *harness.Server) string {
	t.Helper()
	ctx, root := harness.Context(t, limit), clientOf(t, s, "root")
	status, statusErr := root.AuthStatus(ctx)
	users, usersErr := root.UserList(ctx)
	hash, hashErr := pb.NewMaintenanceClient(root.ActiveConnection()).HashKV(ctx, &pb.HashKVRequest{})
	if err := errors.Join(statusErr, usersErr, hashErr); err != nil {
		t.Fatalf("%s: %v", s.Kind, err)
	}
	slices.Sort(users.Users)
	for _, name := range users.Users {
		if name == "root" {
			continue
		}
		c := clientOf(t, s, name)
		if own, err := c.Get(ctx, name, clientv3.WithPrefix()); err != nil || own.Count != 1 {
			t.Errorf("%s: %s reads its keys: %v, %v", s.Kind, name, own, err)
		}
		// etcd logs this entry, and whoever replays the WAL must refuse it again.
		if _, err := c.Put(ctx, "other", "v"); !errors.Is(err, rpctypes.ErrPermissionDenied) {
			t.Errorf("%s: %s writes another key: %v", s.Kind, name, err)
		}
	}
	return fmt.Sprintln(status.Enabled, status.AuthRevision, users.Users, hash.Hash, hash.Header.Revision)
}

// The servers take turns on the same data. Each adds a user, and hands over in each of the three ways.
func TestFiles_WithAuthOpenInBothDirections(t *testing.T) {
	t.Parallel()
	s := harness.Start(t, harness.Options{Args: []string{"--bcrypt-cost=4"}})
	s.MustCtl(t, "user", "add", "root:root")
	s.MustCtl(t, "auth", "enable")
	backup := stop{"on a restored snapshot", func(s *harness.Server, t *testing.T) {
		file := filepath.Join(t.TempDir(), "snapshot.db")
		s.MustCtl(t, "--user=root:root", "snapshot", "save", file)
		s.Kill(t)
		s.Dir = file + ".restored"
		stopped{server: s}.tool(t, "etcdutl", "snapshot", "restore", file, "--data-dir", s.Dir, "--name", "default",
			"--initial-cluster", "default="+s.PeerURL, "--initial-advertise-peer-urls", s.PeerURL)
	}}
	for i, how := range append([]stop{backup}, stops...) {
		for _, next := range []harness.Kind{harness.Etcd, harness.Troupe} {
			addTenant(t, s, fmt.Sprintf("%s-%d", s.Kind, i))
			before := authAccount(t, s)
			how.stop(s, t)
			s.UseKind(t, next)
			s.Start(t)
			sameAccount(t, "before", before, next.String()+" "+how.name, authAccount(t, s))
		}
	}
}
