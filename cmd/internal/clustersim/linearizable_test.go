package clustersim

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// searchStepsMax bounds Porcupine's search, which is exponential in the requests that pile up during an outage.
const searchStepsMax = 30_000

// registers is Porcupine's state. Transactions and reads span keys, so the history is not partitioned.
type registers [registerCount]string

// operation is a request on the registers as its client saw it, in logical time.
type operation struct {
	request          *pb.InternalRaftRequest // nil for a read
	called, returned int64                   // returned is 0 without a successful answer
	succeeded        bool                    // of a transaction
	read             registers
	// position sorts writes in log order, and a read just after the last entry that it saw.
	position int64
	// member and began let a reader find it in the log.
	member string
	began  time.Duration
}

func (op *operation) String() string {
	what := fmt.Sprintf("the read of %q", op.read)
	if op.request != nil {
		what = fmt.Sprintf("the write {%v}", op.request)
	}
	return fmt.Sprintf("%s, sent to %s at %.4f s", what, op.member, op.began.Seconds())
}

func (w *world) beginOperation(p *process, r *pb.InternalRaftRequest) *operation {
	op := &operation{request: r, called: w.tick(), member: p.Name, began: w.now()}
	w.operations = append(w.operations, op)
	return op
}

func (op *operation) step(state registers) (bool, registers) {
	switch r := op.request; {
	case r == nil:
		return op.read == state, state
	case r.Put != nil:
		state[slotOf(r.Put.Key)] = string(r.Put.Value)
	case r.DeleteRange != nil:
		state[slotOf(r.DeleteRange.Key)] = ""
	case state[slotOf(r.Txn.Compare[0].Key)] != string(r.Txn.Compare[0].GetValue()):
		return !op.succeeded, state
	default:
		for _, put := range r.Txn.Success {
			state[slotOf(put.GetRequestPut().Key)] = string(put.GetRequestPut().Value)
		}
		return op.succeeded || op.returned == 0, state
	}
	return true, state
}

// visibleAt returns the time from which every new read must see the entry, even if its write got no answer.
// A read round covers all that is committed. A sole member reads what its store has published, and may lose
// power before that. A sole voter with a learner must wait, because the learner may have served the write.
func (e *entry) visibleAt() int64 {
	if len(e.after.Members) == 1 {
		return math.MaxInt64
	}
	return e.appliedAt
}

// checkHistory runs Porcupine. The log settles the writes without an answer, which keeps the search small: one that
// was applied took effect by visibleAt, and any other must never be seen.
func (w *world) checkHistory() {
	var timeline []porcupine.Operation
	for _, op := range w.operations {
		returned := op.returned
		if e := w.applied[idOf(op.request)]; op.request != nil && e != nil && e.err == nil {
			returned, op.position = cmp.Or(returned, e.visibleAt()), 2*e.appliedAt
		}
		if returned != 0 {
			timeline = append(timeline, porcupine.Operation{Input: op, Call: op.called, Return: returned})
			w.logf("operation: %v", op)
		}
	}
	steps := 0
	switch {
	case porcupine.CheckOperations(porcupine.Model{
		Init: func() any { return registers{} },
		Step: func(state, op, _ any) (bool, any) {
			steps++
			ok, next := op.(*operation).step(state.(registers))
			return ok && steps <= searchStepsMax, next
		},
	}, timeline):
		w.count["history linearized by search"]++
	case steps > searchStepsMax && checkLogOrder(timeline) == nil:
		w.count["history linearized in log order"]++
	default:
		w.fail(linearizable, "no order was found for the %d operations. In the log's order: %v", len(timeline),
			checkLogOrder(timeline))
	}
}

// checkLogOrder checks a single order, the one that the cluster chose, against the model and real time. It names the
// first operation that does not fit.
func checkLogOrder(timeline []porcupine.Operation) error {
	slices.SortStableFunc(timeline, func(a, b porcupine.Operation) int {
		return cmp.Compare(a.Input.(*operation).position, b.Input.(*operation).position)
	})
	var state registers
	var calledLast porcupine.Operation
	for _, op := range timeline {
		ok, next := op.Input.(*operation).step(state)
		if !ok {
			return fmt.Errorf("%v, does not fit the values %q", op.Input, state)
		}
		if op.Return < calledLast.Call {
			return fmt.Errorf("%v, had returned, but was missed by %v", op.Input, calledLast.Input)
		}
		state = next
		if op.Call > calledLast.Call {
			calledLast = op
		}
	}
	return nil
}

func TestLogOrderRejectsWrongReads(t *testing.T) {
	put := &operation{request: &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: keyOf(0), Value: []byte("v")}}}
	for name, c := range map[string]struct {
		read operation
		want bool
	}{
		"after the put":       {operation{called: 4, position: 1, read: registers{"v"}}, true},
		"concurrent, earlier": {operation{called: 2, position: -1}, true},
		"stale":               {operation{called: 4, position: -1}, false},
		"lost write":          {operation{called: 4, position: 1}, false},
	} {
		timeline := []porcupine.Operation{{Input: put, Call: 1, Return: 3}, {Input: &c.read, Call: c.read.called, Return: 5}}
		if got := checkLogOrder(timeline) == nil; got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
