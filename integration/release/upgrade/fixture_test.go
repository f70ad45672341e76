//go:build slow

package upgrade

import (
	"encoding/binary"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

var regenerate = flag.Bool("fixture.write", false, "regenerate c285bf6.zip with the binary in TROUPE_TEST_BINARY")

func TestFixture_HasASnapshotAndAWALAheadOfTheDatabase(t *testing.T) {
	if *regenerate {
		writeFixture(t)
	}
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	unpack(t, fixtureArchive, dir)
	requireCrashImage(t, dir, fixtureContents)
}

// requireCrashImage requires a snapshot in dir, and a database that is behind the revision in the listing.
func requireCrashImage(t *testing.T, dir, listing string) {
	t.Helper()
	if snapshots, err := filepath.Glob(filepath.Join(dir, "member/snap/*.snap")); len(snapshots) == 0 {
		t.Errorf("no snapshot file (error: %v)", err)
	}
	text, err := os.ReadFile(listing)
	must(t, err)
	var cluster, acknowledged uint64
	_, err = fmt.Sscanf(string(text), "cluster %x revision %d", &cluster, &acknowledged)
	must(t, err)
	db, err := bbolt.Open(filepath.Join(dir, "member/snap/db"), 0o600, &bbolt.Options{ReadOnly: true})
	must(t, err)
	must(t, db.View(func(tx *bbolt.Tx) error {
		last, _ := tx.Bucket([]byte("key")).Cursor().Last()
		if stored := binary.BigEndian.Uint64(last); stored >= acknowledged {
			return fmt.Errorf("the database is at revision %d of %d", stored, acknowledged)
		}
		return nil
	}))
	must(t, db.Close())
}

func writeFixture(t *testing.T) {
	if os.Getenv("TROUPE_TEST_BINARY") == "" {
		t.Fatal("set TROUPE_TEST_BINARY; see testdata/README.md")
	}
	m := clustertest.Start(t, clustertest.Options{
		Kinds: clustertest.Of(1, harness.Troupe), Args: []string{"--snapshot-count=20"},
	}).Members[0]
	ctx := harness.Context(t, clustertest.Timeout)
	writeKeys(t, m, 1)
	writeKeys(t, m, 2)
	_, err := m.API.Compact(ctx, &pb.CompactionRequest{Revision: 30, Physical: true})
	must(t, err)
	m.Terminate(t)

	// These writes reach only the WAL.
	m.Args = []string{"--backend-batch-interval=1h"}
	m.Start(t)
	writeKeys(t, m, 3)
	_, err = m.API.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: 1})
	must(t, err)
	m.Freeze(t)
	image := filepath.Join(t.TempDir(), "image")
	harness.CopyDir(t, m.Dir, image)
	m.Thaw()
	must(t, os.WriteFile(fixtureContents, []byte(contents(t, m)), 0o644))
	pack(t, image, fixtureArchive)
}

// writeKeys grants a lease, and creates, overwrites and deletes keys.
func writeKeys(t *testing.T, m *clustertest.Member, lease int64) {
	ctx := harness.Context(t, clustertest.Timeout)
	_, err := m.API.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: lease, TTL: leaseTTL})
	must(t, err)
	_, err = m.API.Put(ctx, &pb.PutRequest{Key: fmt.Append(nil, "leased/", lease), Lease: lease})
	must(t, err)
	for i := range int64(20) {
		key := fmt.Append(nil, "key/", 4*lease+i%7)
		if i%5 == 4 {
			_, err = m.API.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: key})
		} else {
			_, err = m.API.Put(ctx, &pb.PutRequest{Key: key, Value: fmt.Append(nil, lease, "-", i)})
		}
		must(t, err)
	}
}
