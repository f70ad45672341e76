package caretaker

import (
	"slices"
	"sync"

	"troupe/proto"
	"troupe/storeactor/internal/codec"
)

// QuotaRaises knows the last requests with which this member's quota raised its NOSPACE alarm. An alarm says by which
// request it was raised, so what an operator raised in this member's name, here or at another member, is told from what
// the quota did, in whatever order the two came. To remember "the quota has raised it" instead would go wrong when the
// alarm is ended and raised by hand between two looks.
type QuotaRaises struct {
	mu   sync.Mutex
	last []proto.RequestID
}

// Note remembers a request; 0 is none.
func (q *QuotaRaises) Note(id proto.RequestID) {
	if id == 0 {
		return // nothing was proposed
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.last) >= quotaRaisesMax {
		q.last = slices.Delete(q.last, 0, 1)
	}
	q.last = append(q.last, id)
}

// raised reports whether the quota raised the alarm. One that was found in the file counts as the quota's.
func (q *QuotaRaises) raised(a codec.Alarm) bool {
	if a.By == 0 {
		return true
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.Contains(q.last, a.By)
}
