//go:build slow

package quota

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

const events = "/registry/events/"

// awaitExactUse waits until the quota's use is what a scan finds, and returns it.
func (s *side) awaitExactUse(t *testing.T) int64 {
	t.Helper()
	var page struct {
		Total  struct{ Bytes int64 }
		Quotas []struct {
			Known bool
			Used  int64 `json:"used_bytes"`
		} `json:"prefix_quotas"`
	}
	harness.Eventually(t, limit, "the use equals the scan", func() error {
		_, text := s.fetch(t, "/debug/keyspace?format=json&within="+events)
		if err := json.Unmarshal([]byte(text), &page); err != nil || len(page.Quotas) != 1 || !page.Quotas[0].Known ||
			page.Quotas[0].Used != page.Total.Bytes {
			return fmt.Errorf("the page is %s", text)
		}
		return nil
	})
	return page.Total.Bytes
}

func TestPrefixQuota_RefusesAFloodAndNobodyElse(t *testing.T) {
	t.Parallel()
	cluster := clustertest.Start(t, clustertest.Options{Args: []string{"--quota-prefix-bytes", events + "=100kB"}})
	s, ctx := sideOf(t, cluster.Members[0].Server), harness.Context(t, 4*limit)
	here, elsewhere := s.server.Client(t), cluster.Members[1].Client(t)
	sideOf(t, cluster.Members[1].Server).awaitExactUse(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	put := func(c *clientv3.Client, key string) error { // as kube-apiserver does
		_, err := c.Txn(ctx).Then(clientv3.OpPut(key, strings.Repeat("v", 9500))).Commit()
		return err
	}
	for range 10 {
		must(put(elsewhere, events+"hot"))
	}
	refusal := put(elsewhere, events+"hot")
	if status.Code(refusal) != codes.ResourceExhausted || !strings.Contains(refusal.Error(), `"`+events+`"`) ||
		strings.Contains(refusal.Error(), rpctypes.ErrNoSpace.Error()) {
		t.Fatalf("the put beyond the quota: %v", refusal)
	}

	must(put(here, "/registry/pods/p")) // so this member has applied the flood
	used := s.awaitExactUse(t)
	if _, err := here.Put(ctx, events+"new", strings.Repeat("v", 9500)); status.Code(err) != codes.ResourceExhausted {
		t.Errorf("a put at another member: %v", err)
	}
	for _, line := range []string{fmt.Sprintf("used_bytes{prefix=%q} %d", events, used),
		fmt.Sprintf("limit_bytes{prefix=%q} 100000", events), fmt.Sprintf("refusals_total{prefix=%q} 1", events)} {
		s.has(t, "/metrics", "\ntroupe_store_prefix_quota_"+line+"\n")
	}
	alarms, err := here.AlarmList(ctx)
	if must(err); len(alarms.Alarms) > 0 {
		t.Errorf("alarms: %v", alarms.Alarms)
	}

	_, err = here.Txn(ctx).Then(clientv3.OpDelete(events + "hot")).Else(clientv3.OpGet(events + "hot")).Commit()
	must(err)
	if put(here, events+"new") == nil {
		t.Error("history does not count")
	}
	s.compactAll(ctx, t)
	s.awaitExactUse(t)
	must(put(here, events+"new"))
}
