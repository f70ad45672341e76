package clustertest

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/anishathalye/porcupine"
)

// register is the model's state for one key.
type register struct {
	version
	steps int
}

// step applies an operation and reports whether its result is possible in this state.
func (r register) step(op operation) (bool, register) {
	legal := op.kind != opSwap || op.wrote == (op.expect == r.revision)
	r.steps++
	switch {
	case !op.wrote:
		legal = legal && op.read == r.version
	case op.kind == opDelete:
		r.version = version{}
	default:
		r.version = version{op.value, op.revision}
	}
	return legal, r
}

// byRevision is the order that the responses claim: each revision's write, then its reads as they were called.
func byRevision(a, b operation) int {
	if a.revision == b.revision && a.wrote != b.wrote {
		if a.wrote {
			return -1
		}
		return 1
	}
	return cmp.Or(cmp.Compare(a.revision, b.revision), cmp.Compare(a.call, b.call))
}

// checkLinearizable checks each key's history with Porcupine. The model accepts operations only in revision order,
// which the API guarantees. That is stricter than a plain register, and it leaves one legal step in each state, so the
// search needs no timeout however many calls overlap.
func checkLinearizable(operations []operation) error {
	byKey := map[string][]operation{}
	for _, op := range operations {
		byKey[op.key] = append(byKey[op.key], op)
	}
	for _, ops := range byKey {
		slices.SortFunc(ops, byRevision)
		calls := make([]porcupine.Operation, len(ops))
		for i, op := range ops {
			calls[i] = porcupine.Operation{Input: i, Call: int64(op.call), Return: int64(op.done)}
		}
		reached := 0
		model := porcupine.Model{
			Init: func() any { return register{} },
			Step: func(state, input, _ any) (bool, any) {
				r, i := state.(register), input.(int)
				reached = max(reached, r.steps)
				if i != r.steps {
					return false, r
				}
				return r.step(ops[i])
			},
		}
		if !porcupine.CheckOperations(model, calls) {
			return fmt.Errorf("%w: near %+v", errNotLinearizable, ops[max(reached-2, 0):min(reached+3, len(ops))])
		}
	}
	return nil
}

// checkRevisionOrder requires revisions to follow real time across keys. It also finds a stale read of a key that
// happened not to change.
func checkRevisionOrder(operations []operation) error {
	var latest operation // called last among those ordered so far
	for _, op := range slices.SortedFunc(slices.Values(operations), byRevision) {
		if op.done < latest.call {
			return fmt.Errorf("%w: %+v was called after %+v returned", errNotLinearizable, latest, op)
		}
		if op.call > latest.call {
			latest = op
		}
	}
	return nil
}
