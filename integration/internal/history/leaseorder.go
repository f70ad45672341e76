package history

import (
	"fmt"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

// searchTimeout is far above what the few overlapping calls of one lease need.
const searchTimeout = time.Minute

// leaseModel's state is whether the lease exists. It may expire at any moment; checkLeaseLasts judges the time.
var leaseModel = porcupine.Model{
	Init: func() any { return false },
	Step: func(state, input, _ any) (bool, any) {
		exists := state.(bool)
		switch input.(reportKind) {
		case reportGranted:
			return true, true
		case reportExists:
			return exists, true
		case reportRevoked:
			return exists, false
		case reportGone:
			return true, false
		default:
			return true, exists
		}
	},
}

// checkLeaseOrder requires an order of the calls in which the lease exists only between its grant and its end.
func (c *checker) checkLeaseOrder(l *lease) {
	grants := func(r report) bool { return r.kind == reportGranted }
	// A lease from before the history has no call that grants it.
	if !slices.ContainsFunc(l.renewals, func(c *call) bool { return c.method == "LeaseGrant" }) || ordered(l.reports) {
		return
	}
	// Leave out ever smaller parts for as long as the rest still has no order. Without its grants it never has one.
	reports := l.reports
	for size := len(reports) / 2; size > 0; size /= 2 {
		for i := 0; i+size <= len(reports); {
			rest := slices.Delete(slices.Clone(reports), i, i+size)
			if slices.ContainsFunc(reports[i:i+size], grants) || ordered(rest) {
				i += size
			} else {
				reports = rest
			}
		}
	}
	var shown []evidence
	for _, r := range reports {
		shown = append(shown, r.call)
	}
	c.report(Serializability, fmt.Sprintf("the calls of lease %x have no order", l.id), shown...)
}

func ordered(reports []report) bool {
	operations := make([]porcupine.Operation, len(reports))
	for i, r := range reports {
		operations[i] = porcupine.Operation{Input: r.kind, Call: int64(r.begin), Return: int64(r.end)}
		if r.unknown() {
			operations[i].Return = int64(never)
		}
	}
	return porcupine.CheckOperationsTimeout(leaseModel, operations, searchTimeout) == porcupine.Ok
}
