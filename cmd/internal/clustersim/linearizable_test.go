package clustersim

import (
	"cmp"
	"slices"
	"testing"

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
}

func (w *world) beginOperation(r *pb.InternalRaftRequest) *operation {
	op := &operation{request: r, called: w.tick()}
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

// checkHistory runs Porcupine. The log settles the writes without an answer, which keeps the search small: one that
// was applied took effect by then, and any other must never be seen.
func (w *world) checkHistory() {
	var history []porcupine.Operation
	for _, op := range w.operations {
		returned := op.returned
		if e := w.applied[idOf(op.request)]; op.request != nil && e != nil && e.err == nil {
			returned, op.position = cmp.Or(returned, e.appliedAt), 2*e.appliedAt
		}
		if returned != 0 {
			history = append(history, porcupine.Operation{Input: op, Call: op.called, Return: returned})
			w.logf("operation %+v", *op)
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
	}, history):
		w.count["history linearized by search"]++
	case steps > searchStepsMax && linearizableInLogOrder(history):
		w.count["history linearized in log order"]++
	default:
		w.fail(linearizable, "no order was found for the %d operations", len(history))
	}
}

// linearizableInLogOrder checks a single order, the one that the cluster chose, against the model and real time.
func linearizableInLogOrder(history []porcupine.Operation) bool {
	slices.SortStableFunc(history, func(a, b porcupine.Operation) int {
		return cmp.Compare(a.Input.(*operation).position, b.Input.(*operation).position)
	})
	var state registers
	var lastCall int64
	for _, op := range history {
		ok, next := op.Input.(*operation).step(state)
		if !ok || op.Return < lastCall {
			return false
		}
		state, lastCall = next, max(lastCall, op.Call)
	}
	return true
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
		history := []porcupine.Operation{{Input: put, Call: 1, Return: 3}, {Input: &c.read, Call: c.read.called, Return: 5}}
		if got := linearizableInLogOrder(history); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
