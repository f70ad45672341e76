//go:build slow

package daemon

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"troupe/integration/harness"
)

const memoryFullText = "fill this member's memory"

// fillIndex puts long keys under filler/ until the member refuses, and returns how many it has taken.
func fillIndex(ctx context.Context, t *testing.T, client *clientv3.Client) (keys int64) {
	const keyBytes, batch, keysMax = 4 << 10, 100, 60_000
	for ; keys < keysMax; keys += batch {
		var puts []clientv3.Op
		for i := range int64(batch) {
			puts = append(puts, clientv3.OpPut(fmt.Sprintf("filler/%-*d", keyBytes, keys+i), ""))
		}
		_, err := client.Txn(ctx).Then(puts...).Commit()
		if err != nil {
			wantMemoryFull(t, "a put", err)
			return keys
		}
	}
	t.Fatal("the member has taken twice its limit in keys")
	return keys
}

func wantMemoryFull(t *testing.T, what string, err error) {
	t.Helper()
	if status.Code(err) != codes.ResourceExhausted || !strings.Contains(err.Error(), memoryFullText) {
		t.Fatalf("%s: %v", what, err)
	}
}

// watchesUntilRefused returns how many watches one stream gets.
func watchesUntilRefused(ctx context.Context, t *testing.T, s *harness.Server) (created int) {
	stream, err := pb.NewWatchClient(s.Conn(t)).Watch(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for ; created < 100; created++ {
		_ = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{ // Recv has the error
			CreateRequest: &pb.WatchCreateRequest{Key: []byte("watched")}}})
		r, err := stream.Recv()
		if err != nil || r.Canceled && !strings.Contains(r.CancelReason, memoryFullText) {
			t.Fatalf("watch %d: %v, %v", created, r, err)
		}
		if r.Canceled {
			break
		}
	}
	return created
}

func TestDaemon_RefusesKeysThatFillItsMemoryUntilTheyAreCompacted(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "etcd is killed")
	container := harness.NewContainer(t, 160<<20)
	s := harness.Start(t, harness.Options{Args: []string{"--unsafe-no-fsync"}, Env: container.Env()})
	client, ctx := s.Client(t), harness.Context(t, 3*time.Minute)
	lease, err := client.Grant(ctx, 600)
	if err != nil {
		t.Fatal(err)
	}
	keys := fillIndex(ctx, t, client)
	container.Resize(t, 100<<20) // so that the member stays full when its queues have drained
	harness.Eventually(t, limit, "the member logs its new limit", func() error {
		if !s.Log().Contains("the memory limit has changed") {
			return fmt.Errorf("the log ends with %s", s.Log().Tail(1))
		}
		return nil
	})
	_, err = client.Grant(ctx, 600)
	wantMemoryFull(t, "a grant", err)
	if created := watchesUntilRefused(ctx, t, s); created != 8 {
		t.Errorf("a stream got %d watches", created)
	}
	wantVitalCalls(ctx, t, s, int64(lease.ID))
	if _, err := client.Txn(ctx).Then(clientv3.OpPut("compact_rev_key", "1")).Commit(); err != nil {
		t.Errorf("kube-apiserver's write before a compaction: %v", err)
	}

	if _, err := client.Delete(ctx, "filler/", clientv3.WithPrefix()); status.Code(err) != codes.FailedPrecondition {
		t.Fatalf("a deletion that takes more memory than the container has: %v", err)
	}
	from := "filler/" // a range from the beginning would scan all earlier tombstones again
	deleteBelow := func(end string) (revision int64) {
		deleted, err := client.Delete(ctx, from, clientv3.WithRange(end))
		if err != nil {
			t.Fatalf("the deletion below %s: %v", end, err)
		}
		from = end
		keys -= deleted.Deleted
		return deleted.Header.Revision
	}
	compactPast(ctx, t, client, deleteBelow("filler/101")) // while the member is still full
	for end := 102; end < 1000; end++ {
		deleteBelow(fmt.Sprint("filler/", end))
	}
	compactPast(ctx, t, client, deleteBelow("filler0"))
	if keys != 0 {
		t.Errorf("%d keys were not deleted", keys)
	}
	harness.Eventually(t, limit, "a grant after the compaction", func() error {
		_, err := client.Grant(ctx, 600)
		return err
	})
}

// compactPast frees the keys of a deletion, which is the last write.
func compactPast(ctx context.Context, t *testing.T, client *clientv3.Client, deletion int64) {
	compact := func(revision int64) {
		if _, err := client.Compact(ctx, revision, clientv3.WithCompactPhysical()); err != nil {
			t.Fatal(err)
		}
	}
	compact(deletion) // which keeps the keys of that deletion
	put, err := client.Put(ctx, "next", "")
	if err != nil {
		t.Fatalf("the put that lets a compaction pass the deletion: %v", err)
	}
	compact(put.Header.Revision)
}
