package mvcc

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/schema"
)

type testBudget struct{ free int64 }

func (b *testBudget) Take(bytes int64) bool {
	if bytes > b.free {
		return false
	}
	b.free -= bytes
	return true
}

// testOverdraft is how far a testBudget may be overdrawn.
const testOverdraft = 20 << 20

func (b *testBudget) Overdraw(bytes int64) bool {
	if bytes > b.free+testOverdraft {
		return false
	}
	b.free -= bytes
	return true
}

func (b *testBudget) Return(bytes int64) { b.free += bytes }

// countingView counts the bytes that are read from the database.
type countingView struct {
	dbfile.FileView
	read *int
}

func (v countingView) Append(to []byte, bucket proto.Bucket, key []byte) ([]byte, bool, error) {
	out, found, err := v.FileView.Append(to, bucket, key)
	*v.read += len(out) - len(to)
	return out, found, err
}

const largeValues, largeValueBytes = 30, 1 << 20

// largeWrites all return every value of rigWithLargeValues, and replace it.
func largeWrites() map[string]*pb.InternalRaftRequest {
	all := &pb.DeleteRangeRequest{Key: []byte("k"), RangeEnd: []byte("l"), PrevKv: true}
	plain := &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{
		RequestDeleteRange: &pb.DeleteRangeRequest{Key: all.Key, RangeEnd: all.RangeEnd}}}
	list := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{
		RequestRange: &pb.RangeRequest{Key: all.Key, RangeEnd: all.RangeEnd}}}
	puts := &pb.TxnRequest{}
	for i := range largeValues {
		puts.Success = append(puts.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{
			RequestPut: &pb.PutRequest{Key: fmt.Appendf(nil, "k%02d", i), PrevKv: true}}})
	}
	return map[string]*pb.InternalRaftRequest{
		"a deletion":            {DeleteRange: all},
		"a list and a deletion": {Txn: &pb.TxnRequest{Success: []*pb.RequestOp{list, plain}}},
		"puts":                  {Txn: puts},
	}
}

func rigWithLargeValues(t *testing.T) (r *rig, read *int) {
	r, read = newRig(t), new(int)
	for i := range largeValues {
		r.put(fmt.Sprintf("k%02d", i), strings.Repeat("v", largeValueBytes))
	}
	r.checkpoint()
	r.restart()
	r.m.file = countingView{r.m.file, read}
	return r, read
}

func requireReplaced(t *testing.T, r *rig) {
	t.Helper()
	last, _ := r.get(fmt.Sprintf("k%02d", largeValues-1))
	if r.m.revision != largeValues+2 || last != "" {
		t.Errorf("revision %d, and the last key has %d bytes", r.m.revision, len(last))
	}
}

func TestWrite_LoadsNoValuesWithoutACaller(t *testing.T) {
	for name, request := range largeWrites() {
		t.Run(name, func(t *testing.T) {
			r, read := rigWithLargeValues(t)
			if _, err := r.run(request, false); err != nil || *read > 0 {
				t.Errorf("read %d bytes: %v", *read, err)
			}
			requireReplaced(t, r)
		})
	}
}

func TestWrite_IsAppliedWhetherOrNotItsResponseFits(t *testing.T) {
	for name, request := range largeWrites() {
		for _, free := range []int64{20 << 20, 32 << 20} {
			t.Run(fmt.Sprint(name, "/", free), func(t *testing.T) {
				r, read := rigWithLargeValues(t)
				budget := &testBudget{free}
				r.m.LimitResponses(budget)
				result, err := r.run(request, true)
				if free > (largeValues+1)*largeValueBytes {
					if err != nil || result.Body.Len() < largeValues*largeValueBytes {
						t.Errorf("a response that fits: %v", err)
					}
				} else if !errors.Is(err, schema.ErrAnswerTooLarge) || int64(*read) > free+2*largeValueBytes {
					t.Errorf("read %d bytes: %v", *read, err)
				}
				if r.m.ReturnBudget(); budget.free != free {
					t.Errorf("%d bytes stay charged", free-budget.free)
				}
				requireReplaced(t, r)
			})
		}
	}
}

func TestWrite_IsAnsweredWithAFewValuesWhenNothingIsFree(t *testing.T) {
	r, _ := rigWithLargeValues(t)
	r.m.LimitResponses(&testBudget{})
	for _, end := range []string{"k05", "k10", "k15"} {
		r.mustRun(&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte("k"), RangeEnd: []byte(end),
			PrevKv: true}})
	}
}

const manyKeys = 50_000

func rigWithManyKeys(t *testing.T, lease int64) *rig {
	r := newRig(t)
	r.mustRun(&pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: 1, TTL: 100}})
	for i := range manyKeys {
		r.mustRun(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: fmt.Appendf(nil, "/data/%012d", i), Lease: lease}})
	}
	r.checkpoint()
	r.events = nil
	return r
}

func TestDeletion_OfManyKeysHoldsLittleForEach(t *testing.T) {
	const bytesPerKeyMax = 360
	for name, request := range map[string]*pb.InternalRaftRequest{
		"a range": {DeleteRange: &pb.DeleteRangeRequest{Key: []byte("/"), RangeEnd: []byte("0")}},
		"a lease": {LeaseRevoke: &pb.LeaseRevokeRequest{ID: 1}},
	} {
		r := rigWithManyKeys(t, request.GetLeaseRevoke().GetID())
		before, revision := int64(liveHeap().HeapAlloc), r.m.revision
		r.m.Execute(&proto.Batch{Commands: []proto.Command{{Index: r.m.applied + 1, Term: 1, Request: request}}})
		if held := (int64(liveHeap().HeapAlloc) - before) / manyKeys; held > bytesPerKeyMax {
			t.Errorf("%s: %d bytes for each key", name, held)
		}
		events := r.m.TakeOutput().Events
		if len(events) != manyKeys || r.m.keys != 0 || r.m.revision != revision+1 {
			t.Fatalf("%s: %d events, %d keys left, revision %d after %d", name, len(events), r.m.keys, r.m.revision, revision)
		}
		for i, e := range events {
			if string(e.Key) != fmt.Sprintf("/data/%012d", i) || e.Version.Sub != proto.SubRevision(i) {
				t.Fatalf("%s: event %d is for %q at %v", name, i, e.Key, e.Version)
			}
		}
	}
}

type refusingMeter struct{}

func (refusingMeter) Loaded(int) error { return schema.ErrAnswerTooLarge }

func TestSortedRange_HoldsOnlyWhatItReportsToItsMeter(t *testing.T) {
	r := rigWithManyKeys(t, 0)
	for name, c := range map[string]struct {
		query *pb.RangeRequest
		small bool
	}{
		"the last key":      {&pb.RangeRequest{SortOrder: pb.RangeRequest_DESCEND, Limit: 1}, true},
		"a filtered page":   {&pb.RangeRequest{MinModRevision: 5, Limit: 10}, true},
		"all keys reversed": {&pb.RangeRequest{SortOrder: pb.RangeRequest_DESCEND}, false},
		"the first by version": {&pb.RangeRequest{SortTarget: pb.RangeRequest_VERSION, SortOrder: pb.RangeRequest_ASCEND,
			Limit: 1}, false},
		"many of the oldest": {&pb.RangeRequest{SortTarget: pb.RangeRequest_CREATE, SortOrder: pb.RangeRequest_ASCEND,
			Limit: manyKeys / 2}, false},
	} {
		v := r.view()
		ReportTo(v, refusingMeter{})
		items, total, err := v.sortedItems(c.query, schema.PrefixRange([]byte("/")), v.revision)
		if c.small != (err == nil) || c.small && (int64(len(items)) != c.query.Limit+1 || total != manyKeys) {
			t.Errorf("%s: %d items of %d: %v", name, len(items), total, err)
		}
	}
}

func TestWrite_CountsTwiceWhatItsResponseCopies(t *testing.T) {
	const values, valueBytes = 10 << 10, 1 << 10
	for free, want := range map[int64]error{15 << 20: schema.ErrAnswerTooLarge, 22 << 20: nil} {
		r := newRig(t)
		for i := range values {
			r.put(fmt.Sprint("k", i), strings.Repeat("v", valueBytes))
		}
		r.m.LimitResponses(&testBudget{free})
		if _, err := r.run(largeWrites()["a deletion"], true); !errors.Is(err, want) {
			t.Errorf("with %d bytes free: %v", free, err)
		}
	}
}

func (b *testBudget) Charge(bytes int64) { b.free -= bytes }
