package mvcc

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/storeactor/internal/schema"
	"troupe/storeactor/internal/storetest"
)

// writeReturning applies a small write that returns a value of rigWithLargeValues.
func (r *rig) writeReturning(key, reserved int) error {
	ops := []*pb.RequestOp{storetest.OpOfPut("mark"), storetest.OpOfRange(fmt.Sprintf("k%02d", key), 0)}
	before := r.m.revision
	r.m.Execute(&proto.Batch{Commands: []proto.Command{{Index: r.m.applied + 1, Term: 1, Reserved: reserved,
		Request: &pb.InternalRaftRequest{Txn: &pb.TxnRequest{Success: ops}}, Answer: storetest.Discard{}}}})
	response := r.m.TakeOutput().Answers[0]
	if r.m.revision != before+1 || response.Err == nil && response.Result.Body.Len() < largeValueBytes {
		r.tb.Fatalf("revision %d after %d: %+v", r.m.revision, before, response)
	}
	return response.Err
}

func TestLoans_ResponsesShareOneCopyOfAValue(t *testing.T) {
	r, read := rigWithLargeValues(t)
	budget := &testBudget{}
	r.m.LimitResponses(budget)
	for i := range 1500 {
		storetest.NoError(t, r.writeReturning(i%3, 0))
		if i%100 == 0 {
			r.m.AgeLoans()
		}
	}
	if most := 4 * largeValueBytes; *read > most || -budget.free > int64(most) {
		t.Errorf("%d bytes were read, and %d are charged", *read, -budget.free)
	}
	r.m.AgeLoans()
	r.m.AgeLoans()
	if r.m.HasLoans() || budget.free != 0 {
		t.Errorf("%d bytes stay charged", -budget.free)
	}
}

func TestLoans_OnlyResponsesBeyondTheirReservationCanFail(t *testing.T) {
	for reserved, want := range map[int]int{0: testOverdraft/largeValueBytes - 1, 2 * largeValueBytes: largeValues} {
		r, _ := rigWithLargeValues(t)
		r.m.LimitResponses(&testBudget{})
		answered := 0
		for key := range largeValues {
			if err := r.writeReturning(key, reserved); err == nil {
				answered++
			} else if !errors.Is(err, schema.ErrAnswerTooLarge) {
				t.Fatal(err)
			}
		}
		if answered != want {
			t.Errorf("with %d bytes reserved, %d writes are answered, want %d", reserved, answered, want)
		}
	}
}

// overdrawnBudget is the pool in a flood of other clients.
func overdrawnBudget() *testBudget { return &testBudget{free: -2 * testOverdraft} }

func TestLoans_AFewGrownValuesAreAnsweredHoweverShortMemoryIs(t *testing.T) {
	r, _ := rigWithLargeValues(t)
	r.m.LimitResponses(overdrawnBudget())
	const few = responseFreeBytes/largeValueBytes - 1
	for i := range 10 * few {
		storetest.NoError(t, r.writeReturning(i%few, 0))
	}
	if err := r.writeReturning(few, 0); !errors.Is(err, schema.ErrAnswerTooLarge) {
		t.Errorf("one value more: %v", err)
	}
}

// The gateway reserves nothing for a value below LargeValueBytes, and for a larger one nothing for what surrounds it.
func TestLoans_AValueThatHasNotGrownNeedsNone(t *testing.T) {
	for _, size := range []int{12_000, 100_000} {
		r, _ := rigWithLargeValues(t)
		r.put("k", strings.Repeat("v", size))
		r.m.LimitResponses(overdrawnBudget())
		reserved := 0
		if size >= LargeValueBytes {
			reserved = size
		}
		r.m.Execute(&proto.Batch{Commands: []proto.Command{{Index: r.m.applied + 1, Term: 1, Reserved: reserved,
			Request: &pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte("k"), PrevKv: true}},
			Answer:  storetest.Discard{}}}})
		if response := r.m.TakeOutput().Answers[0]; response.Err != nil || response.Result.Body.Len() < size ||
			r.m.HasLoans() {
			t.Errorf("a value of %d bytes: error %v, loans %t", size, response.Err, r.m.HasLoans())
		}
	}
}
