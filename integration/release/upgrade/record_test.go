//go:build slow

package upgrade

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

var record = flag.String("upgrade.write", "", "write testdata/`release` with the binary in TROUPE_TEST_BINARY")

// The other cluster tests are parallel, so they start after this one has written the folder.
func TestFixture_EachReleaseIsComplete(t *testing.T) {
	if *record != "" {
		release := filepath.Join("testdata", *record)
		writeCluster(t, release)
		writeContinuous(t, release, plainKind)
		writeContinuous(t, release, encryptedKind)
		writeAuto(t, release)
		writeBootstrap(t, release)
		writePendingReplacement(t, release)
		writeMoving(t, release)
		writeChecksums(t, release)
		writeRepairing(t, release)
		writeTransferred(t, release)
		writeForcedOut(t, release)
		writeRetention(t, release)
		writeRemoved(t, release)
		writeStranger(t, release)
		writeTrial(t, release)
		writeExpiry(t, release)
		writeMirror(t, release)
		writeRestorePoints(t, release)
		writeSharing(t, release)
	}
	entries, err := os.ReadDir("testdata")
	must(t, err)
	for _, entry := range entries {
		if !entry.IsDir() {
			continue
		}
		for _, name := range []string{clusterArchive, clusterListing, backupListing} {
			_, err := os.Stat(filepath.Join("testdata", entry.Name(), name))
			must(t, err)
		}
	}
}

func writeCluster(t *testing.T, release string) {
	if os.Getenv("TROUPE_TEST_BINARY") == "" {
		t.Fatal("set TROUPE_TEST_BINARY; see testdata/README.md")
	}
	must(t, os.MkdirAll(release, 0o755))
	root, ctx := t.TempDir(), harness.Context(t, 5*clustertest.Timeout)
	c := newCluster(t, root)
	restart(t, c, "--snapshot-count=20")
	m := c.Members[0]
	writeKeys(t, m, 1)
	writeKeys(t, m, 2)
	_, err := m.API.Compact(ctx, &pb.CompactionRequest{Revision: 30, Physical: true})
	must(t, err)
	writeUsers(t, m)
	c.EnableAuth(t)

	must(t, os.Mkdir(filepath.Join(root, backupDir), 0o700))
	restart(t, c, backupArgs(time.Second)...)
	must(t, os.WriteFile(filepath.Join(release, backupListing), []byte(backupContents(t, m)), 0o644))
	harness.Eventually(t, clustertest.Timeout, "each member has deleted its first backup", func() error {
		for _, m := range c.Members {
			if list := listBackups(t, root, m.Name); len(list) != backupsKept || list[0].number == 1 {
				return fmt.Errorf("%s has %v", m, list)
			}
		}
		return nil
	})

	// The writes from here on are in no backup, and those to keys reach only the WAL.
	restart(t, c, "--backend-batch-interval=1h")
	_, err = m.API.UserAdd(ctx, &pb.AuthUserAddRequest{Name: "carol", Options: &authpb.UserAddOptions{NoPassword: true}})
	must(t, err)
	writeKeys(t, m, 3)
	_, err = m.API.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: 1})
	must(t, err)
	storeCrashImage(t, c, filepath.Join(release, clusterArchive), filepath.Join(root, backupDir))
	must(t, os.WriteFile(filepath.Join(release, clusterListing), []byte(clusterContents(t, m)), 0o644))
}

// storeCrashImage packs the data directories of the running members, and the other directories.
func storeCrashImage(t *testing.T, c *clustertest.Cluster, path string, dirs ...string) {
	for _, m := range c.Members {
		clustertest.Retry(t, m.String()+" catches up", func(ctx context.Context) error {
			_, err := m.API.Range(ctx, &pb.RangeRequest{Key: []byte("key")})
			return err
		})
	}
	for _, m := range c.Members {
		m.Freeze(t)
		dirs = append(dirs, m.Dir)
	}
	image := t.TempDir()
	for _, dir := range dirs {
		harness.CopyDir(t, dir, filepath.Join(image, filepath.Base(dir)))
	}
	for _, m := range c.Members {
		m.Thaw()
	}
	pack(t, image, path)
}

// writeContinuous stores a member with its archive. Entries follow each of the two bases, so both restores replay.
func writeContinuous(t *testing.T, release, kind string) {
	root, ctx := t.TempDir(), harness.Context(t, 5*clustertest.Timeout)
	c := newContinuous(t, root, kind, releasedTroupectl())
	m := c.Members[0]
	if c.encrypted {
		c.keygen(t)
	}
	c.start(t)
	c.awaitSpan(t, 0, 1)
	writeKeys(t, m, 1)
	writeKeys(t, m, 2)
	earlierRevision := revision(t, m)
	must(t, os.WriteFile(filepath.Join(root, earlierListing), []byte(backupContents(t, m)), 0o644))
	put(t, m, "ends that revision") // which would otherwise include the next lease
	writeKeys(t, m, 3)
	_, err := m.API.Compact(ctx, &pb.CompactionRequest{Revision: 30, Physical: true})
	must(t, err)
	c.awaitSpan(t, earlierRevision, 1)
	m.Terminate(t)

	c.start(t, "--backup-base-interval=1s")
	c.awaitSpan(t, earlierRevision, 2)
	m.Terminate(t)

	c.start(t, "--bcrypt-cost=4")
	writeUsers(t, m)
	c.EnableAuth(t)
	writeKeys(t, m, 4)
	_, err = m.API.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: 1})
	must(t, err)
	c.awaitSpan(t, revision(t, m), 2)
	must(t, os.WriteFile(filepath.Join(release, kind+".txt"), []byte(backupContents(t, m)), 0o644))
	c.store(t, filepath.Join(release, kind+".zip"))
}

func releasedTroupectl() string {
	return filepath.Join(filepath.Dir(os.Getenv("TROUPE_TEST_BINARY")), "troupectl")
}

func (c *continuous) keygen(t *testing.T) {
	keygen := harness.Command{Program: c.program, Args: []string{"backup", "keygen", filepath.Join(c.root, identityFile)}}
	if out := harness.Run(t, keygen); out.Code != 0 {
		t.Fatalf("%+v", out)
	}
}

// store stops the members, and packs them with their archive and its list.
func (c *continuous) store(t *testing.T, path string) {
	stop(t, c.Cluster)
	listed, err := c.backup(t, "list")
	must(t, err)
	must(t, os.WriteFile(filepath.Join(c.root, listFile), []byte(listed), 0o644))
	pack(t, c.root, path)
}

func stop(t *testing.T, c *clustertest.Cluster) {
	for _, m := range c.Live(t) {
		m.Terminate(t)
	}
}

// restart stops the running members and starts all with the given flags. The lowest bcrypt cost keeps logins fast.
func restart(t *testing.T, c *clustertest.Cluster, args ...string) {
	stop(t, c)
	setArgs(c, c.Members, append(args, "--bcrypt-cost=4")...)
	c.Start(t)
}

// writeUsers creates the users that requireAccess expects.
func writeUsers(t *testing.T, m *clustertest.Member) {
	ctx := harness.Context(t, clustertest.Timeout)
	check := func(_ any, err error) { t.Helper(); must(t, err) }
	keys, afterKeys := []byte("key/"), []byte("key0")
	for _, u := range []struct {
		name, password, role string
		permissions          []*authpb.Permission
	}{
		{"alice", "alice-password", "writer", []*authpb.Permission{
			{PermType: authpb.Permission_READWRITE, Key: keys, RangeEnd: afterKeys}}},
		{"bob", "replaced-password", "reader", []*authpb.Permission{
			{PermType: authpb.Permission_READ, Key: keys, RangeEnd: afterKeys},
			{PermType: authpb.Permission_READ, Key: []byte("leased/2")}}},
	} {
		check(m.API.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: u.role}))
		for _, p := range u.permissions {
			check(m.API.RoleGrantPermission(ctx, &pb.AuthRoleGrantPermissionRequest{Name: u.role, Perm: p}))
		}
		check(m.API.UserAdd(ctx, &pb.AuthUserAddRequest{Name: u.name, Password: u.password}))
		check(m.API.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: u.name, Role: u.role}))
	}
	check(m.API.UserChangePassword(ctx, &pb.AuthUserChangePasswordRequest{Name: "bob", Password: "bob-password"}))
}
