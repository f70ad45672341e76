//go:build compat

package clustercalls

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	bolt "go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// churn makes revisions of several puts and deletions of few keys, and returns the last. That one deletes a key, so
// that a compaction at it keeps a tombstone.
func churn(t *testing.T, m *clustertest.Member, random *rand.Rand) (revision int64) {
	t.Helper()
	const revisions = 25
	for i := range revisions {
		txn := &pb.TxnRequest{}
		for _, k := range random.Perm(30)[:6] {
			key := fmt.Appendf(nil, "churn/%d", k)
			op := &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: key}}}
			if random.IntN(3) > 0 {
				value := make([]byte, random.IntN(5000))
				op.Request = &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key, Value: value}}
			}
			txn.Success = append(txn.Success, op)
		}
		clustertest.Retry(t, fmt.Sprint("transaction ", i), func(ctx context.Context) error {
			_, err := m.API.Txn(ctx, txn)
			return err
		})
	}
	put(t, m, "deleted", 0)
	clustertest.Retry(t, "delete", func(ctx context.Context) error {
		r, err := m.API.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: []byte("deleted")})
		revision = r.GetHeader().GetRevision()
		return err
	})
	return revision
}

func compactAt(t *testing.T, m *clustertest.Member, revision int64) {
	t.Helper()
	clustertest.Retry(t, "compact", func(ctx context.Context) error {
		_, err := m.API.Compact(ctx, &pb.CompactionRequest{Revision: revision})
		if err != nil && strings.Contains(err.Error(), "has been compacted") { // by an attempt that timed out
			return nil
		}
		return err
	})
}

// logged fails unless a line of the member's log has both texts.
func logged(m *clustertest.Member, message, field string) error {
	for _, line := range m.Log().Lines() {
		if strings.Contains(line, message) && strings.Contains(line, field) {
			return nil
		}
	}
	return fmt.Errorf("%s has not logged %q with %s", m, message, field)
}

func waitCompacted(t *testing.T, c *clustertest.Cluster, revision int64) {
	t.Helper()
	for _, m := range c.Members {
		clustertest.Retry(t, "wait for the compaction", func(context.Context) error {
			return logged(m, "finished scheduled compaction", fmt.Sprintf(`"compact-revision":%d,`, revision))
		})
	}
}

// storedRecords lists the key bucket of a stopped member, with a checksum for each value.
func storedRecords(t *testing.T, m *clustertest.Member) (records []string) {
	t.Helper()
	options := &bolt.Options{ReadOnly: true, Timeout: clustertest.Timeout}
	db, err := bolt.Open(filepath.Join(m.Dir, "member", "snap", "db"), 0o600, options)
	must(t, err)
	must(t, errors.Join(db.View(func(tx *bolt.Tx) error {
		return tx.Bucket([]byte("key")).ForEach(func(k, v []byte) error {
			records = append(records, fmt.Sprintf("%x=%x", k, crc32.ChecksumIEEE(v)))
			return nil
		})
	}), db.Close()))
	return records
}

// wantSameRecords stops the members and compares their key buckets.
func wantSameRecords(t *testing.T, c *clustertest.Cluster) {
	t.Helper()
	c.Converge(t)
	records := make([][]string, len(c.Members))
	for i, m := range c.Members {
		m.Terminate(t)
		records[i] = storedRecords(t, m)
		if len(records[i]) == 0 || !slices.Equal(records[i], records[0]) {
			t.Errorf("%s has %v\n%s has %v", m, records[i], c.Members[0], records[0])
		}
	}
}

// Above 32 MiB a troupe member computes the hash of a compaction only when it is asked, here by each kind of leader.
func TestCompaction_HashesOfALargeDatabaseAreEtcds(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Kinds: mixed, Args: []string{
		"--feature-gates=CompactHashCheck=true", "--compact-hash-check-time=200ms"}})
	etcd, random := c.Members[2], rand.New(rand.NewPCG(1, 1))
	churn(t, etcd, random)
	for i := range 33 {
		clustertest.Retry(t, "put a large value", func(ctx context.Context) error {
			_, err := etcd.API.Put(ctx, &pb.PutRequest{Key: fmt.Append(nil, "large/", i), Value: make([]byte, 1<<20)})
			return err
		})
	}
	previous := int64(-1)
	for _, leader := range []*clustertest.Member{etcd, c.Members[0], etcd} {
		revision := churn(t, leader, random)
		churn(t, leader, random)
		c.MoveLeader(t, leader)
		compactAt(t, leader, revision)
		waitCompacted(t, c, revision)
		clustertest.Retry(t, "wait for the check", func(context.Context) error {
			c.MoveLeader(t, leader)
			return logged(leader, "successfully checked hash on whole cluster", fmt.Sprintf(`"revision":%d`, revision))
		})
		var hashes []harness.Hash
		for _, m := range c.Members {
			r, err := m.API.HashKV(within(t), &pb.HashKVRequest{Revision: revision})
			must(t, err)
			hashes = append(hashes, harness.Hash{Revision: r.HashRevision, Compacted: r.CompactRevision, Hash: r.Hash})
		}
		if len(slices.Compact(hashes)) != 1 || hashes[0].Compacted != previous {
			t.Fatalf("the hashes of the compaction at %d after one at %d: %+v", revision, previous, hashes)
		}
		previous = revision
	}
	wantSameRecords(t, c)
}

func TestCompaction_TroupeFinishesWhatEitherKindBegan(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Kinds: []harness.Kind{harness.Troupe, harness.Etcd, harness.Etcd}})
	stalled, etcd, random := c.Members[:2], c.Members[2], rand.New(rand.NewPCG(2, 1))
	c.MoveLeader(t, etcd)
	for _, m := range stalled {
		m.Terminate(t)
		m.SetArgs("--compaction-batch-limit=40", "--compaction-sleep-interval=1h")
		m.Start(t)
	}
	revision := churn(t, etcd, random)
	churn(t, etcd, random)
	compactAt(t, etcd, revision)
	for _, m := range stalled {
		clustertest.Retry(t, "wait for the first step", func(context.Context) error {
			if m.Metric(t, "etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds_count") == 0 {
				return errors.New("no step yet")
			}
			return nil
		})
		m.Kill(t)
		if m.Log().Contains("finished scheduled compaction") {
			t.Fatalf("%s was not interrupted", m)
		}
		m.SetArgs()
		m.UseKind(t, harness.Troupe)
		m.Start(t)
	}
	waitCompacted(t, c, revision)
	wantSameRecords(t, c)
}
