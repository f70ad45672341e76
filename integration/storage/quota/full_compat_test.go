//go:build compat

package quota

import (
	"context"
	"fmt"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/harness"
)

// etcd-io/etcd#9992, #14497, #13435, #13467 and k3s-io/k3s#5158: at the quota what grows is refused and all else
// goes on; the alarm is there once, survives kill -9 and a larger quota, and after compaction, defragmentation and
// disarming writes work again. Step by step as etcd, except that a write which crosses the quota while it is applied
// succeeds (TestQuota_ARefusedWriteWasNotApplied).
func TestQuota_StopsWhatGrowsUntilSpaceIsFreedAndTheAlarmDisarmed(t *testing.T) {
	t.Parallel()
	p := newPair(t, quotaFlag)
	p.each(func(s *side) {
		puts := s.fillUp(t, oneKey)
		if least := quotaBytes/valueBytes/2 + 1; s == p.troupe && puts < least { // etcd's count depends on timing
			t.Errorf("%s refuses after %d puts", s.server.Kind, puts)
		}
		for range 3 {
			_ = s.putValue(harness.Context(t, limit), "a")
		}
	})
	ctx := harness.Context(t, 4*limit)
	compare := func(when string) {
		t.Helper()
		p.same(t, when+": alarms", func(s *side) string { return unnumbered(s.alarms(ctx)) })
		p.same(t, when+": status", func(s *side) string { return fmt.Sprint(s.status(t).Errors) })
		for _, c := range atTheQuota() {
			p.same(t, when+": "+c.name, func(s *side) string { return unnumbered(s.text(c.send(ctx, s))) })
		}
		p.same(t, when+": health", func(s *side) string { return s.page(t, "/health") })
		p.same(t, when+": livez", func(s *side) string { return s.page(t, "/livez") })
	}
	compare("full")
	p.each(func(s *side) {
		s.server.Kill(t)
		s.server.SetArgs("--quota-backend-bytes=1073741824")
		s.server.Start(t)
		s.reconnect(t)
	})
	compare("after kill -9, with a larger quota")
	p.each(func(s *side) {
		s.server.Terminate(t)
		s.server.SetArgs(quotaFlag)
		s.server.Start(t)
		s.reconnect(t)
		s.free(ctx, t)
	})
	compare("freed, not disarmed")
	p.same(t, "disarm", func(s *side) string { return unnumbered(s.alarm(ctx, clear, pb.AlarmType_NOSPACE, 0)) })
	p.each(func(s *side) {
		if err := s.putValue(ctx, "a"); err != nil {
			t.Errorf("%s after disarming: %v", s.server.Kind, err)
		}
	})
	p.same(t, "health at last", func(s *side) string { return s.page(t, "/health") })
}

// unnumbered takes out revisions: the two take a different number of puts before they are full.
func unnumbered(text string) string { return revisions.ReplaceAllString(text, "revision:N") }

// atTheQuota are requests of which the first three are refused.
func atTheQuota() []call {
	a := []byte("a")
	return []call{
		put("put", &pb.PutRequest{Key: a}), txn("txn that puts", then(putOp("a"))), otherCalls()[0],
		get("range", &pb.RangeRequest{Key: a, CountOnly: true}), txn("txn that reads", then(getOp("nothing"))),
		txn("txn that deletes", then(removeOp("nothing"))), remove("delete", &pb.DeleteRangeRequest{Key: []byte("nothing")}),
	}
}

// free does what an operator does, up to disarming.
func (s *side) free(ctx context.Context, t *testing.T) {
	t.Helper()
	s.compactAll(ctx, t)
	if _, err := pb.NewMaintenanceClient(s.conn).Defragment(ctx, &pb.DefragmentRequest{}); err != nil {
		t.Fatalf("defragmentation of %s: %v", s.server.Kind, err)
	}
	if r := s.status(t); r.DbSize > quotaBytes/4 {
		t.Errorf("%s has %d bytes after a compaction and a defragmentation", s.server.Kind, r.DbSize)
	}
}
