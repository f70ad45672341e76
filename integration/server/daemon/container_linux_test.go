//go:build slow

package daemon

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"troupe/integration/harness"
)

// putList writes 60 MiB under list/, and returns a function that reads them.
func putList(ctx context.Context, t *testing.T, s *harness.Server) (list func() error) {
	const keys = 60
	client, value := s.Client(t), strings.Repeat("v", 1<<20)
	for i := range keys {
		if _, err := client.Put(ctx, fmt.Sprint("list/", i), value); err != nil {
			t.Fatal(err)
		}
	}
	return func() error {
		r, err := client.Get(ctx, "list/", clientv3.WithPrefix())
		if err == nil && len(r.Kvs) != keys {
			return fmt.Errorf("the list has %d keys", len(r.Kvs))
		}
		return err
	}
}

func TestDaemon_FollowsAResizedContainer(t *testing.T) {
	t.Parallel()
	harness.TroupeOnly(t, "etcd refuses nothing for memory")
	container := harness.NewContainer(t, 1<<30)
	s := harness.Start(t, harness.Options{Args: []string{"--unsafe-no-fsync"}, Env: container.Env()})
	list := putList(harness.Context(t, 3*time.Minute), t, s)
	resize := func(bytes int64) {
		container.Resize(t, bytes)
		harness.Eventually(t, limit, "the idle member logs its new limit", func() error {
			if !s.Log().Contains(fmt.Sprintf(`"container-limit":%d,`, bytes)) {
				return fmt.Errorf("no line has %d", bytes)
			}
			return nil
		})
		_, page := s.Page(t, "/metrics")
		if got := numberAfter(t, page, "go_gc_gomemlimit_bytes"); int64(got) != bytes*9/10 {
			t.Errorf("in %d bytes, Go's limit is %.0f", bytes, got)
		}
	}
	resize(70 << 20)
	if err := list(); status.Code(err) != codes.FailedPrecondition || !strings.Contains(err.Error(), "retry cannot help") {
		t.Errorf("in the small container: %v", err)
	}
	resize(500 << 20)
	if err := list(); err != nil {
		t.Errorf("in the large container: %v", err)
	}
}

func TestDaemon_GosLimitRefusesNothing(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	env := append(harness.NewContainer(t, 1<<30).Env(), "GOMEMLIMIT=48MiB")
	s := harness.Start(t, harness.Options{Args: []string{"--unsafe-no-fsync"}, Env: env})
	if err := putList(harness.Context(t, 3*time.Minute), t, s)(); err != nil {
		t.Error(err)
	}
}
