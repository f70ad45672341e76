package mvcc

import (
	"fmt"

	"troupe/proto"
	"troupe/storeactor/internal/schema"
)

// responseFreeBytes is how many bytes of values the response to a write may load before further loading needs free
// memory in the Budget, the memory pool of client requests. (A smaller response may still be charged afterwards; see
// loans.) The amount is enough for a few of the largest values.
const responseFreeBytes = 8 << 20

// Budget is the memory pool that the responses to writes share with all other client requests. None of its methods may
// block.
type Budget interface {
	// Take charges the bytes if the pool has that much free, and reports whether it has charged them.
	Take(bytes int64) bool
	// Overdraw is like Take, but for memory that is already allocated. It may charge more than the pool has free, and
	// returns false only if the charge would endanger the process.
	Overdraw(bytes int64) bool
	// Charge charges the bytes unconditionally. It is for memory that cannot be denied, such as that of a large deletion
	// until its commit.
	Charge(bytes int64)
	// Return releases bytes that Take, Overdraw or Charge has charged.
	Return(bytes int64)
}

// responseMeter limits the memory of the values that the store loads for the responses to writes. A write is applied
// even if its response does not fit, because the other members, which build no response, apply it too. Only the
// response fails.
type responseMeter struct {
	budget Budget
	// taken is the number of bytes that the store's current turn has charged. own is the part of taken that is for the
	// current entry.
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

// LimitResponses sets the memory pool to which the responses to writes are charged during the store's current turn, in
// which the store handles one batch of messages. budget may be nil. The caller must call ReturnBudget after it has sent
// those responses.
func (m *Machine) LimitResponses(budget Budget) {
	m.answers.budget = budget
	m.meter = &m.answers
	if m.loans == nil && budget != nil {
		m.loans = &loans{}
	}
}

// ReturnBudget releases the memory that was charged for the responses to writes since LimitResponses, except for the
// loans that AgeLoans releases later. From then on, the request handlers that have received the responses account for
// the released memory.
func (m *Machine) ReturnBudget() {
	if a := &m.answers; a.taken > 0 {
		a.budget.Return(a.taken)
		a.taken = 0
	}
}

// beginResponse resets the counts of loaded bytes for the next entry.
func (m *Machine) beginResponse() {
	m.loaded = 0
	m.copies = 0
	m.answers.own = 0
}

// keepForResponse counts the memory of a value that the write's response contains. It returns false if the response has
// been given up, because its memory is not available.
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

// failure returns ErrAnswerTooLarge if the write was applied but its response was given up. Otherwise it returns nil.
func (w *writing) failure() error {
	if !w.unanswerable {
		return nil
	}
	return errResponseTooLarge(w.current())
}

func errResponseTooLarge(at proto.Revision) error {
	return fmt.Errorf("%w: at revision %d", schema.ErrAnswerTooLarge, at)
}

// noResult returns the result of a write for which no response was built. The error is nil unless a client was waiting
// and the response was too large.
func (w *writing) noResult() (*proto.Result, error) { return nil, w.failure() }
