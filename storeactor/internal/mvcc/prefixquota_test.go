package mvcc

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/storeactor/internal/keyspace"
	"troupe/storeactor/internal/storetest"
)

func TestPrefixQuota_WhichRequestsAreRefused(t *testing.T) {
	quota := func(prefix string, used int64, known bool) keyspace.PrefixQuotaUse {
		return keyspace.PrefixQuotaUse{Prefix: prefix, Limit: 1000,
			Used: used, Known: known}
	}
	quotas := []keyspace.PrefixQuotaUse{quota("/a/full/", 1200, true), quota("/a/", 500, true), quota("/a/free/", 0, true),
		quota("/new/", 0, false), quota("/b/", 2000, true), quota("/b/c/", 2000, true)}
	put := func(key string, size int) *pb.RequestOp {
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: storetest.PutOf(key, size).Put}}
	}
	ops := func(all ...*pb.RequestOp) []*pb.RequestOp { return all }
	txn := func(success, failure []*pb.RequestOp) *pb.InternalRaftRequest {
		return &pb.InternalRaftRequest{Txn: &pb.TxnRequest{Success: success, Failure: failure}}
	}
	for _, c := range []struct {
		name    string
		request *pb.InternalRaftRequest
		want    string
	}{
		{"fits", storetest.PutOf("/a/k", 400), ""},
		{"too large", storetest.PutOf("/a/k", 500), "/a/"},
		{"shorter than the prefix", storetest.PutOf("/a", 5000), ""},
		{"the inner quota is full", storetest.PutOf("/a/full/k", 0), "/a/full/"},
		{"the outer quota binds too", storetest.PutOf("/a/free/k", 600), "/a/"},
		{"the inner one is named", storetest.PutOf("/b/c/k", 0), "/b/c/"},
		{"in any order", storetest.PutOf("/a/full/k", 600), "/a/full/"},
		{"unknown use", storetest.PutOf("/new/k", 5000), ""},
		{"puts add up", txn(ops(put("/a/1", 300), put("/a/2", 300)), nil), "/a/"},
		{"branches do not", txn(ops(put("/a/1", 300), put("/x", 5000)), ops(put("/a/2", 300))), ""},
		{"nested", txn(nil, ops(storetest.OpOfTxn(nil, ops(put("/b/k", 0))))), "/b/"},
		{"delete or read", txn(ops(storetest.OpOfDelete("/b/k", "")), ops(storetest.OpOfRange("/b/k", 0))), ""},
		{"deletion", &pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte("/b/k")}}, ""},
		{"compaction", storetest.CompactAt(1), ""},
	} {
		got := ""
		if q, _ := keyspace.ExceededQuota(quotas, c.request, nil); q != nil {
			got = q.Prefix
		}
		if got != c.want {
			t.Errorf("%s: refused by %q, want %q", c.name, got, c.want)
		}
	}
	if found := keyspace.QuotasWithin(quotas, []byte("/a/fu")); len(found) != 2 ||
		len(keyspace.QuotasWithin(quotas, nil)) != len(quotas) {
		t.Errorf("the quotas within /a/fu are %v", found)
	}
}

// counter plays the store's job, one small piece at a time.
type counter struct {
	r     *rig
	count *PrefixCount
}

// step returns false if there is nothing to count.
func (c *counter) step() bool {
	if c.count == nil {
		c.count = c.r.m.NextPrefixCount()
		return c.count != nil
	}
	done, err := c.count.Piece(c.r.view(), 4)
	storetest.NoError(c.r.tb, err)
	if done {
		c.r.m.EndPrefixCount(c.count, true)
		c.count = nil
	}
	return true
}

// Writes, compactions and restarts come in the middle of counts. The use is never too low, and exact at rest.
func TestPrefixQuota_UseEqualsTheKeyspaceReport(t *testing.T) {
	quotas := []keyspace.PrefixQuota{{Prefix: "a/", Limit: 1}, {Prefix: "a/b/", Limit: 1}, {Prefix: "c", Limit: 1}}
	for seed := range uint64(10) {
		r, random := newRig(t), rand.New(rand.NewPCG(seed, 37))
		r.m.SetPrefixQuotas(quotas)
		c := counter{r: r}
		for i := range 400 {
			key := fmt.Sprint([]string{"a/", "a/b/", "c", "d"}[random.IntN(4)], random.IntN(6))
			switch n := random.IntN(100); {
			case n < 40:
				r.put(key, strings.Repeat("v", random.IntN(300)))
			case n < 50:
				r.delete(key)
			case n < 54 && r.m.revision > r.m.compacted:
				r.mustRun(storetest.CompactAt(max(r.m.revision-proto.Revision(random.IntN(9)), r.m.compacted+1, 1)))
				r.compactAll()
			case n == 54:
				r.restart()
				r.m.SetPrefixQuotas(quotas) // the count under way is now that of an earlier machine
			default:
				c.step()
			}
			atRest := i%50 == 49
			for atRest && c.step() {
			}
			for _, q := range r.m.State().PrefixQuotas {
				want := walkAll(t, r.view, keyspace.Query{Within: []byte(q.Prefix)}, 1000).Total.Bytes
				if q.Known && q.Used < want || atRest && (!q.Known || q.Used != want) {
					t.Fatalf("seed %d, step %d: %+v, and the report has %d", seed, i, q, want)
				}
			}
		}
	}
}

func TestPrefixQuota_CountsOnlyWhenItMust(t *testing.T) {
	r := newRig(t)
	if r.put("a/k", "v"); r.m.State().PrefixQuotas != nil || r.m.NextPrefixCount() != nil {
		t.Fatal("a store without quotas keeps a tally")
	}
	r.m.SetPrefixQuotas([]keyspace.PrefixQuota{{Prefix: "a/", Limit: 1}})
	if r.put("a/other", "v"); r.m.State().PrefixQuotas[0].Known {
		t.Error("the use is known before a count")
	}
	compact := func() *PrefixCount {
		r.put("b", "v")
		r.mustRun(storetest.CompactAt(r.put("b", "v")))
		r.compactAll()
		return r.m.NextPrefixCount()
	}
	if r.m.EndPrefixCount(r.m.NextPrefixCount(), false); r.m.State().PrefixQuotas[0].Known {
		t.Error("the use is known after a count that failed")
	}
	c := counter{r: r, count: compact()}
	for c.step() {
	}
	if !r.m.State().PrefixQuotas[0].Known {
		t.Error("a count that failed is not repeated")
	}
	if compact() != nil {
		t.Error("a compaction that took nothing from the prefix causes a count")
	}
}
