package mvcc

import (
	"fmt"

	"troupe/proto"
	"troupe/storeactor/internal/schema"
)

// responseFreeBytes is what the response to a write may load before the budget is asked: a few of the largest values.
const responseFreeBytes = 8 << 20

// Budget is the memory that the responses to writes share with all other clients. No method may wait.
type Budget interface {
	// Take charges bytes if they are free, and reports whether it did.
	Take(bytes int64) bool
	// Overdraw is Take for bytes that exist already. It refuses only what would endanger the process.
	Overdraw(bytes int64) bool
	// Charge counts what cannot be refused: a large deletion, until its commit.
	Charge(bytes int64)
	// Return releases what the other methods have charged.
	Return(bytes int64)
}

// responseMeter bounds what the store loads for the callers of writes. A write is applied in any case, as on the
// members that have no caller. Only its response can fail.
type responseMeter struct {
	budget Budget
	// taken is what this turn has charged, and own the part of it for the present entry.
	taken, own int64
}

// Loaded implements Meter.
func (a *responseMeter) Loaded(bytes int) error {
	if a.budget == nil || bytes < responseFreeBytes {
		return nil
	}
	more := int64(bytes) - a.own
	if !a.budget.Take(more) {
		return schema.ErrAnswerTooLarge
	}
	a.taken += more
	a.own += more
	return nil
}

// LimitResponses sets the budget of a turn's responses, which may be nil. ReturnBudget must follow when they are sent.
func (m *Machine) LimitResponses(budget Budget) {
	m.answers.budget = budget
	m.meter = &m.answers
	if m.loans == nil && budget != nil {
		m.loans = &loans{}
	}
}

// ReturnBudget releases what the responses of a turn have charged. Their callers hold the memory from now on.
func (m *Machine) ReturnBudget() {
	if a := &m.answers; a.taken > 0 {
		a.budget.Return(a.taken)
		a.taken = 0
	}
}

// beginResponse starts to count for another entry.
func (m *Machine) beginResponse() {
	m.loaded = 0
	m.copies = 0
	m.answers.own = 0
}

// keepForResponse counts a value that the response holds. It reports whether the response can still be given.
func (w *writing) keepForResponse(kv []byte) bool {
	if _, err := w.m.load(kv, nil); err != nil {
		w.giveUpResponse()
	}
	return w.answers
}

func (w *writing) giveUpResponse() {
	w.answers = false
	w.unanswerable = true
}

// failure returns why a write that has been applied has no response, or nil.
func (w *writing) failure() error {
	if !w.unanswerable {
		return nil
	}
	return errResponseTooLarge(w.current())
}

func errResponseTooLarge(at proto.Revision) error {
	return fmt.Errorf("%w: at revision %d", schema.ErrAnswerTooLarge, at)
}

// noResult is the outcome of a write whose response nobody gets.
func (w *writing) noResult() (*proto.Result, error) { return nil, w.failure() }
