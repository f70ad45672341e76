package storeactor

import (
	"errors"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/storeactor/internal/storetest"
)

func TestPrefixQuota_FollowsAnInstallACompactionAndARestart(t *testing.T) {
	cfg := Config{PrefixQuotas: []PrefixQuota{{Prefix: "new", Limit: 1000}}}
	s := newBoltStore(t, cfg)
	expect := func(when string, refused bool) {
		t.Helper()
		report, err := s.Keyspace(s.ctx, KeyspaceQuery{Within: []byte("new")})
		storetest.NoError(t, err)
		storetest.WaitUntil(t, "the use equals the report "+when, func() bool {
			q := s.State().PrefixQuotas[0]
			return q.Known && q.Used == report.Total.Bytes
		})
		if err := s.CheckPrefixQuotas(storetest.PutOf("new", 1)); (err != nil) != refused {
			t.Errorf("a put %s: %v", when, err)
		}
	}
	s.do(storetest.PutOf("new-here", 100))
	expect("at first", false)
	s.install(newLeader(t).snapshotFor(s))
	expect("after the install", true)
	s.compactAll()
	expect("after the compaction", false)
	s.fill("new", 20, 100)
	storetest.NoError(t, errors.Join(s.Stop(s.ctx), s.file.Close()))
	s = openBoltStore(t, s.path, cfg, nil, nil)
	expect("after the restart", true)
}

func TestPrefixQuota_IgnoreValueCostsTheStoredValue(t *testing.T) {
	cfg := Config{PrefixQuotas: []PrefixQuota{{Prefix: "q/", Limit: 10_000}}}
	s := newBoltStore(t, cfg)
	for key, size := range map[string]int{"q/a": 1500, "q/b": 1500, "q/large": 4500, "outside": 9000} {
		s.do(storetest.PutOf(key, size))
	}
	keep := func(keys ...string) (ops []*pb.RequestOp) {
		for _, key := range keys {
			put := &pb.PutRequest{Key: []byte(key), IgnoreValue: true}
			ops = append(ops, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
		}
		return ops
	}
	txn := func(ops ...*pb.RequestOp) *pb.InternalRaftRequest {
		return &pb.InternalRaftRequest{Txn: &pb.TxnRequest{Success: ops}}
	}
	check := func(where string) {
		storetest.WaitUntil(t, "the prefix is counted", func() bool {
			q := s.State().PrefixQuotas[0]
			return q.Known && q.Used > 7500
		})
		for request, want := range map[*pb.InternalRaftRequest]bool{
			{Put: keep("q/a")[0].GetRequestPut()}:            false,
			{Put: keep("q/large")[0].GetRequestPut()}:        true,
			txn(keep("q/a", "q/missing", "outside")...):      false,
			txn(keep("q/a", "q/b")...):                       true,
			txn(storetest.OpOfTxn(keep("q/a"), keep("q/b"))): false,
			txn(storetest.OpOfTxn(nil, keep("q/large"))):     true,
		} {
			err := s.CheckPrefixQuotas(request)
			if _, refused := errors.AsType[*PrefixQuotaError](err); refused != want || !want && err != nil {
				t.Errorf("with the values %s, %v gets %v", where, request, err)
			}
		}
	}
	check("in memory")
	storetest.NoError(t, errors.Join(s.Stop(s.ctx), s.file.Close()))
	s = openBoltStore(t, s.path, cfg, nil, nil)
	check("in the database")
}

func TestPrefixQuota_ChangesWithoutAPauseInItsEnforcement(t *testing.T) {
	s := newBoltStore(t, Config{PrefixQuotas: []PrefixQuota{{Prefix: "a", Limit: 1000}, {Prefix: "b", Limit: 1000}}})
	for _, key := range []string{"a", "b", "c"} {
		s.do(storetest.PutOf(key, 2000))
	}
	refused := func(key string) bool { return s.CheckPrefixQuotas(storetest.PutOf(key, 1)) != nil }
	storetest.WaitUntil(t, "the first quotas are enforced", func() bool { return refused("a") && refused("b") })
	for round := range 50 {
		storetest.NoError(t, s.SetPrefixQuotas([]PrefixQuota{{Prefix: "c", Limit: 1000}, {Prefix: "a", Limit: 999}}))
		storetest.WaitUntil(t, "c takes the place of b", func() bool {
			if !refused("a") {
				t.Fatalf("round %d: a is not limited", round)
			}
			return refused("c") && !refused("b")
		})
		storetest.NoError(t, s.SetPrefixQuotas([]PrefixQuota{{Prefix: "a", Limit: 1000}, {Prefix: "b", Limit: 1000}}))
		storetest.WaitUntil(t, "b takes the place of c", func() bool { return refused("b") && !refused("c") })
	}
	storetest.NoError(t, s.SetPrefixQuotas([]PrefixQuota{{Prefix: "a", Limit: 1 << 20}}))
	storetest.WaitUntil(t, "a has space", func() bool { return !refused("a") })
	s.install(newLeader(t).snapshotFor(s))
	if quotas := s.State().PrefixQuotas; len(quotas) != 1 || quotas[0].Limit != 1<<20 {
		t.Errorf("after an install, the quotas are %v", quotas)
	}
}
