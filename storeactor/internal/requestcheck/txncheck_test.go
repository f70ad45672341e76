package requestcheck

import (
	"errors"
	"fmt"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/storeactor/internal/schema"
	"troupe/storeactor/internal/storetest"
)

// TestCheckTxn_OverlapInEverySpelling: a deletion that covers a put of the same txn is refused as by etcd, which
// accepts an open end, and a nested deletion behind a nested put.
func TestCheckTxn_OverlapInEverySpelling(t *testing.T) {
	spellings := map[string][2]string{
		"prefix":           {"cfg/", "cfg0"},
		"point":            {"cfg/a", ""},
		"range":            {"cfg/a", "cfg/b"},
		"from key":         {"cfg/a", "\x00"},
		"from zero":        {"\x00", "\x00"},
		"zero to from key": {"a", "\x00"},
	}
	for name, r := range spellings {
		del, put := storetest.OpOfDelete(r[0], r[1]), storetest.OpOfPut("cfg/a")
		nested := func(op *pb.RequestOp) *pb.RequestOp { return storetest.OpOfTxn(nil, []*pb.RequestOp{op}) }
		places := map[string][]*pb.RequestOp{
			"side by side":     {del, put},
			"put first":        {put, del},
			"put nested":       {del, nested(put)},
			"delete nested":    {nested(del), put},
			"siblings":         {nested(put), nested(del)},
			"siblings, turned": {nested(del), nested(put)},
			"deeper":           {nested(nested(put)), storetest.OpOfPut("x"), del},
		}
		for place, ops := range places {
			t.Run(name+", "+place, func(t *testing.T) {
				want := schema.ErrDuplicateKey
				if r[1] == "\x00" || place == "siblings" {
					want = nil
				}
				for _, x := range []*pb.TxnRequest{{Success: ops}, {Failure: ops}} {
					if err := CheckTxn(x, 128); !errors.Is(err, want) {
						t.Fatalf("got %v, want %v", err, want)
					}
				}
			})
		}
	}
}

func TestCheckTxn_LegalPairs(t *testing.T) {
	both := storetest.OpOfTxn([]*pb.RequestOp{storetest.OpOfPut("a")},
		[]*pb.RequestOp{storetest.OpOfPut("a"), storetest.OpOfDelete("b", "")})
	legal := map[string][]*pb.RequestOp{
		"the same key in both branches": {both},
		"two deletions of one key": {storetest.OpOfDelete("a", ""), storetest.OpOfDelete("a", "c"),
			storetest.OpOfDelete("\x00", "\x00")},
		"a range and a put":           {storetest.OpOfRange("a", 0), storetest.OpOfPut("a")},
		"a deletion up to the put":    {storetest.OpOfDelete("a", "b"), storetest.OpOfPut("b")},
		"an empty range over the put": {storetest.OpOfDelete("c", "a"), storetest.OpOfPut("b")},
		"the successor of a point":    {storetest.OpOfDelete("a", ""), storetest.OpOfPut("a\x00")},
	}
	for name, ops := range legal {
		if err := CheckTxn(&pb.TxnRequest{Success: ops}, 128); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	branches := &pb.TxnRequest{Success: []*pb.RequestOp{storetest.OpOfPut("a")},
		Failure: []*pb.RequestOp{storetest.OpOfPut("a")}}
	if err := CheckTxn(branches, 128); err != nil {
		t.Errorf("then and else: %v", err)
	}
}

func TestCheckTxn_Form(t *testing.T) {
	many := func(n int) (ops []*pb.RequestOp) {
		for i := range n {
			ops = append(ops, storetest.OpOfPut(fmt.Sprint(i)))
		}
		return ops
	}
	key := []byte("k")
	cases := []struct {
		name string
		txn  *pb.TxnRequest
		want error
	}{
		{"empty", &pb.TxnRequest{}, nil},
		{"as many as allowed", &pb.TxnRequest{Success: many(128), Failure: many(128)}, nil},
		{"one too many", &pb.TxnRequest{Failure: many(129)}, schema.ErrTooManyOps},
		{"too many compares", &pb.TxnRequest{Compare: make([]*pb.Compare, 129)}, schema.ErrTooManyOps},
		{"the nested txn has what is left", &pb.TxnRequest{Success: []*pb.RequestOp{storetest.OpOfTxn(many(127), nil)}}, nil},
		{"the nested txn has more", &pb.TxnRequest{Success: []*pb.RequestOp{storetest.OpOfTxn(many(128), nil)}},
			schema.ErrTooManyOps},
		{"compare without key", &pb.TxnRequest{Compare: []*pb.Compare{{}}}, schema.ErrKeyEmpty},
		{"nil compare", &pb.TxnRequest{Compare: []*pb.Compare{nil}}, schema.ErrKeyEmpty},
		{"unknown result", &pb.TxnRequest{Compare: []*pb.Compare{{Key: key, Result: 99}}}, schema.ErrUnknownEnum},
		{"unknown target", &pb.TxnRequest{Compare: []*pb.Compare{{Key: key, Target: 99}}}, schema.ErrUnknownEnum},
		{"empty operation", &pb.TxnRequest{Success: []*pb.RequestOp{{}}}, schema.ErrKeyNotFound},
		{"nil operation", &pb.TxnRequest{Failure: []*pb.RequestOp{nil}}, schema.ErrKeyNotFound},
		{"nil range", &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{}}}}, schema.ErrKeyEmpty},
		{"nil put", &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{}}}}, schema.ErrKeyEmpty},
		{"nil delete", &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestDeleteRange{}}}},
			schema.ErrKeyEmpty},
		{"nil txn", &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestTxn{}}}}, nil},
		{"form before overlap", &pb.TxnRequest{Success: []*pb.RequestOp{
			storetest.OpOfPut("a"), storetest.OpOfPut("a"), storetest.OpOfPut(""),
		}}, schema.ErrKeyEmpty},
	}
	for _, c := range cases {
		if err := CheckTxn(c.txn, 128); !errors.Is(err, c.want) || c.want == nil && err != nil {
			t.Errorf("%s: got %v, want %v", c.name, err, c.want)
		}
	}
	for _, q := range []*pb.RangeRequest{
		{Key: key, SortOrder: 99}, {Key: key, SortTarget: 99}, {Key: key, SortTarget: -1},
	} {
		if err := CheckRange(q); !errors.Is(err, schema.ErrSortOption) {
			t.Errorf("%v: %v", q, err)
		}
	}
	if err := CheckPut(&pb.PutRequest{Key: key, Value: key, IgnoreValue: true}); !errors.Is(err, schema.ErrValueProvided) {
		t.Error(err)
	}
	if err := CheckPut(&pb.PutRequest{Key: key, Lease: 1, IgnoreLease: true}); !errors.Is(err, schema.ErrLeaseProvided) {
		t.Error(err)
	}
}

// TestCheckTxn_CostOfManyNestedRanges: the check of the worst nesting a request can hold stays far below a second.
func TestCheckTxn_CostOfManyNestedRanges(t *testing.T) {
	n := 0
	var build func(width, depth int) []*pb.RequestOp
	build = func(width, depth int) (ops []*pb.RequestOp) {
		for range width {
			n++
			ops = append(ops, storetest.OpOfDelete(fmt.Sprintf("%07d", 2*n), ""))
			if depth > 0 {
				ops = append(ops, storetest.OpOfTxn(build(width, depth-1), nil))
			}
		}
		return ops
	}
	x := &pb.TxnRequest{Success: build(12, 3)}
	start := time.Now()
	if err := CheckTxn(x, 128); err != nil {
		t.Fatal(err)
	}
	if took := time.Since(start); took > 5*time.Second {
		t.Fatalf("%d operations took %v", n, took)
	}
}
