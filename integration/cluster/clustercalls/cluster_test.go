//go:build slow

package clustercalls

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	bolt "go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/status"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }

func within(t *testing.T) context.Context { return harness.Context(t, clustertest.Timeout) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantStatus(t *testing.T, what string, got, want error) {
	t.Helper()
	if status.Convert(got).String() != status.Convert(want).String() {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func grant(t *testing.T, m *clustertest.Member, ttl int64) (id int64) {
	t.Helper()
	clustertest.Retry(t, "grant a lease", func(ctx context.Context) error {
		r, err := m.API.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: ttl})
		id = r.GetID()
		return err
	})
	return id
}

func put(t *testing.T, m *clustertest.Member, key string, lease int64) (revision int64) {
	t.Helper()
	clustertest.Retry(t, "put "+key, func(ctx context.Context) error {
		r, err := m.API.Put(ctx, &pb.PutRequest{Key: []byte(key), Value: []byte("original"), Lease: lease})
		revision = r.GetHeader().GetRevision()
		return err
	})
	return revision
}

// renew sends one renewal and returns the TTL.
func renew(ctx context.Context, m *clustertest.Member, id int64) (int64, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := m.API.LeaseKeepAlive(ctx)
	if err != nil {
		return 0, err
	}
	_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: id}) // Recv reports why a stream has ended
	r, err := stream.Recv()
	return r.GetTTL(), err
}

// rewrite replaces every value of a bucket in the database of a stopped member.
func rewrite(t *testing.T, m *clustertest.Member, bucket string, change func(value []byte) []byte) {
	t.Helper()
	db, err := bolt.Open(filepath.Join(m.Dir, "member", "snap", "db"), 0o600, &bolt.Options{Timeout: clustertest.Timeout})
	must(t, err)
	must(t, db.Update(func(tx *bolt.Tx) error {
		b, values := tx.Bucket([]byte(bucket)), map[string][]byte{}
		must(t, b.ForEach(func(k, v []byte) error {
			values[string(k)] = change(slices.Clone(v))
			return nil
		}))
		for k, v := range values {
			must(t, b.Put([]byte(k), v))
		}
		return nil
	}))
	must(t, db.Close())
}

// waitKeys waits until a number of keys have a prefix that ends with a slash.
func waitKeys(t *testing.T, m *clustertest.Member, prefix string, want int64) {
	t.Helper()
	clustertest.Retry(t, "count the keys in "+prefix, func(ctx context.Context) error {
		r, err := m.API.Range(ctx, &pb.RangeRequest{Key: []byte(prefix),
			RangeEnd: []byte(strings.TrimSuffix(prefix, "/") + "0")})
		if err == nil && r.Count != want {
			err = fmt.Errorf("%d keys, want %d", r.Count, want)
		}
		return err
	})
}
