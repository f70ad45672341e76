//go:build slow

package daemon

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/harness"
)

// atOnce runs n calls concurrently, and ends the test if one fails.
func atOnce(t *testing.T, n int, call func(i int) error) {
	t.Helper()
	var calls sync.WaitGroup
	for i := range n {
		calls.Go(func() {
			if err := call(i); err != nil {
				t.Errorf("call %d: %v", i, err)
			}
		})
	}
	if calls.Wait(); t.Failed() {
		t.FailNow()
	}
}

// With this limit raft takes 16 MiB of proposals, and one connection may hold 24 MiB of requests.
func TestDaemon_LargePutsWaitForEachOther(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	container := harness.NewContainer(t, 96<<20)
	s := harness.Start(t, harness.Options{Args: []string{"--unsafe-no-fsync"}, Env: container.Env()})
	client, ctx, value := s.Client(t), harness.Context(t, 2*time.Minute), strings.Repeat("v", 1<<20)
	atOnce(t, 20, func(i int) error {
		_, err := client.Put(ctx, fmt.Sprint("large/", i), value)
		return err
	})
}

func TestDaemon_AFloodOfRangesIsAnsweredAndReported(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "etcd reports no load")
	const batches, keysPerBatch = 20, 100
	s := harness.Start(t, harness.Options{Args: []string{"--unsafe-no-fsync"}})
	client, ctx := s.Client(t), harness.Context(t, 2*time.Minute)
	atOnce(t, batches, func(i int) error {
		var puts []clientv3.Op
		for j := range keysPerBatch {
			puts = append(puts, clientv3.OpPut(fmt.Sprintf("/filled/%d/%d", i, j), ""))
		}
		_, err := client.Txn(ctx).Then(puts...).Commit()
		return err
	})
	harness.Eventually(t, limit, "the report has the flood's keys and its wait", func() error {
		atOnce(t, 200, func(int) error { // the shape of a lock's transaction
			r, err := client.Txn(ctx).Then(clientv3.OpPut("/locks/a/key", ""),
				clientv3.OpGet("/filled/", clientv3.WithFirstCreate()...)).Commit()
			if err == nil && r.Responses[1].GetResponseRange().Count != batches*keysPerBatch {
				return fmt.Errorf("the answer is %v", r)
			}
			return err
		})
		rows, err := loadByPrefix(s)
		for _, r := range rows {
			if r.Name == "/locks/a/" && r.Keys > 0.99*r.Calls*batches*keysPerBatch && r.Waited > 0 {
				return nil
			}
		}
		return errors.Join(fmt.Errorf("the rows are %+v", rows), err)
	})
}

type loadRow struct {
	Name   string
	Calls  float64 `json:"calls_per_second"`
	Keys   float64 `json:"scanned_keys_per_second"`
	Waited float64 `json:"waited_seconds_per_second"`
}

func loadByPrefix(s *harness.Server) ([]loadRow, error) {
	response, err := s.HTTPClient().Get(s.URL + "/debug/clients?only=load")
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }()
	var page struct{ Load struct{ Prefixes []loadRow } }
	err = json.NewDecoder(response.Body).Decode(&page)
	return page.Load.Prefixes, err
}
