//go:build slow

package daemon

import (
	"bytes"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/harness"
)

// The data is larger than the limit, and a response larger than the gateway's share for it.
func TestDaemon_CachesFollowTheMemoryLimit(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "etcd has no value cache")
	const memoryLimit, pages, keysPerPage = 64 << 20, 8, 20
	s := harness.Start(t, harness.Options{
		Args: []string{"--unsafe-no-fsync"}, Env: []string{fmt.Sprint("GOMEMLIMIT=", memoryLimit)},
	})
	client, ctx, value := s.Client(t), harness.Context(t, 2*time.Minute), string(bytes.Repeat([]byte("v"), 500<<10))
	for i := range pages * keysPerPage {
		if _, err := client.Put(ctx, fmt.Sprintf("%d/%d", i%pages, i), value); err != nil {
			t.Fatal(err)
		}
	}
	for page := range pages {
		r, err := client.Get(ctx, fmt.Sprint(page, "/"), clientv3.WithPrefix())
		if err != nil || len(r.Kvs) != keysPerPage || string(r.Kvs[0].Value) != value {
			t.Fatalf("page %d is wrong: %v", page, err)
		}
	}
	// The collector's goal exceeds the limit only if the live heap does.
	harness.Eventually(t, limit, "a heap within the limit", func() error {
		next, err := nextCollection(s)
		if err == nil && next > memoryLimit {
			return fmt.Errorf("the heap's goal is %.0f bytes", next)
		}
		return err
	})
}

func nextCollection(s *harness.Server) (float64, error) {
	response, err := s.HTTPClient().Get(s.URL + "/metrics")
	if err != nil {
		return 0, err
	}
	defer func() { _ = response.Body.Close() }()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, err
	}
	found := regexp.MustCompile(`(?m)^go_memstats_next_gc_bytes (\S+)`).FindSubmatch(text)
	if found == nil {
		return 0, fmt.Errorf("no such metric among %d bytes", len(text))
	}
	return strconv.ParseFloat(string(found[1]), 64)
}
