package kv

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"troupe/cmd/troupectl/internal/changes"
	"troupe/cmd/troupectl/internal/pager"
)

// keyPerPage serves the keys k1 to k5, each with its number as its revision. It fails at the page failAt.
type keyPerPage struct {
	pb.KVClient
	pages, failAt int64
}

func (k *keyPerPage) Range(context.Context, *pb.RangeRequest, ...grpc.CallOption) (*pb.RangeResponse, error) {
	time.Sleep(time.Millisecond)
	k.pages++
	if k.pages == k.failAt {
		return nil, rpctypes.ErrGRPCCompacted
	}
	pair := &mvccpb.KeyValue{Key: fmt.Append(nil, "k", k.pages), ModRevision: k.pages, Version: 1}
	return &pb.RangeResponse{Kvs: []*mvccpb.KeyValue{pair}, More: k.pages < 5}, nil
}

func TestRemains_AreThoseOfTheCompactedPeriodOrSayWhereTheyStop(t *testing.T) {
	for _, c := range []struct {
		budget    time.Duration
		failAt    int64
		keys, gap string
	}{
		{0, 0, "k4 k3 k2", "before revision 5 is compacted"},
		{time.Hour, 0, "k4 k3 k2", "before revision 5 is compacted"},
		{time.Nanosecond, 0, "", `from "k1" on may be missing if they last changed before then: the search`},
		{0, 4, "k3 k2", `from "k3" on may be missing if they last changed before then: etcdserver`},
	} {
		s := changes.Summary{Compacted: 5}
		addRemains(t.Context(), &s, pager.Source{KV: &keyPerPage{failAt: c.failAt}}, pager.Prefix("k"), 2, c.budget)
		var keys []string
		for _, key := range s.Keys() {
			keys = append(keys, key.Name)
		}
		gaps := s.Gaps()
		if strings.Join(keys, " ") != c.keys || !strings.Contains(gaps[len(gaps)-1], c.gap) {
			t.Errorf("%+v: keys %q, gaps %q", c, keys, gaps)
		}
	}
}

// The recent keys fill the summary almost to its bound, and the five older ones would pass it.
func TestRemains_DisplaceNoRecentChange(t *testing.T) {
	const recent = 4
	s := changes.Summary{Compacted: 6}
	for i := range int64(recent) {
		name := fmt.Append(make([]byte, 4<<20-256), i)
		s.Add(&mvccpb.Event{Kv: &mvccpb.KeyValue{Key: name, ModRevision: 6 + i}})
	}
	addRemains(t.Context(), &s, pager.Source{KV: &keyPerPage{}}, pager.Prefix("k"), 1, 0)
	if got := len(s.Keys()); got != recent+5 || s.Dropped != 0 {
		t.Errorf("%d keys are left, and those up to revision %d dropped", got, s.Dropped)
	}
}
