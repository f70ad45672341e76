package mvcc

import (
	"troupe/proto"
)

// Before a write is proposed, its handler reserves memory for the values that the write will return, at their current
// sizes. But the values may be far larger when the write is applied. Suppose that 1,500 small transactions are waiting
// in raft, and that each returns a key that does not exist yet. A put of 1.4 MB to that key is applied before them.
// Their responses would then take 2 GB almost at once.
//
// So the store itself charges a response to the Budget, the memory pool of client requests, if the response exceeds its
// reservation by more than LargeValueBytes. (Handlers reserve nothing below that size.) Such a charge is called a loan.
// Responses share one copy of each large value, and that copy is charged only once. If so many values have grown that
// the loans exceed responseFreeBytes, the Budget may reject a further loan. The write is then still applied, and only
// its response fails.
//
// A loan is needed until the handler has woken up and has charged the response itself. The store is not told when that
// happens. So the store returns each loan at the second call of AgeLoans after the loan was made.

// loans tracks the memory that the store has charged to the Budget for responses that exceed their reservations.
type loans struct {
	recent, older loanPeriod
	// read has the large values that the current entry has read, keyed by the address of their first byte. No further
	// value is added once they total responseFreeBytes.
	read      map[*byte]proto.Version
	readBytes int
}

// loanPeriod has the loans that were made between two calls of AgeLoans. bytes is their total, and includes the size of
// the shared large values in the map values.
type loanPeriod struct {
	bytes  int64
	values map[proto.Version][]byte
}

// find returns the copy of a version's value that recent responses share, or nil if there is none.
func (l *loans) find(v proto.Version) []byte {
	if record := l.recent.values[v]; record != nil {
		return record
	}
	return l.older.values[v]
}

// note remembers a value that the current entry has read, if the value is large. borrow can then recognize the value in
// the entry's response.
func (l *loans) note(v proto.Version, record []byte) {
	if len(record) < LargeValueBytes || l.readBytes >= responseFreeBytes {
		return
	}
	if l.read == nil {
		l.read = map[*byte]proto.Version{}
	}
	l.read[&record[0]] = v
	l.readBytes += len(record)
}

// endEntry forgets the values that the current entry has read.
func (l *loans) endEntry() {
	if l.readBytes > 0 {
		clear(l.read)
		l.readBytes = 0
	}
}

// borrow charges the size of a response to the budget, except for the large values that the response shares with
// earlier responses. It returns false if the budget has rejected the charge.
func (l *loans) borrow(budget Budget, body *proto.Body) bool {
	bytes := int64(0)
	shared := map[proto.Version][]byte{}
	for _, piece := range body.Pieces {
		v, large := l.read[&piece[0]]
		if !large || shared[v] == nil && l.find(v) == nil {
			bytes += int64(len(piece))
		}
		if large {
			shared[v] = piece
		}
	}
	if bytes <= LargeValueBytes || l.older.bytes+l.recent.bytes+bytes <= responseFreeBytes {
		budget.Charge(bytes)
	} else if !budget.Overdraw(bytes) {
		return false
	}
	l.recent.bytes += bytes
	if l.recent.values == nil {
		l.recent.values = map[proto.Version][]byte{}
	}
	for v, record := range shared {
		if l.older.values[v] != nil {
			delete(l.older.values, v)
			l.older.bytes -= int64(len(record))
			l.recent.bytes += int64(len(record))
		}
		l.recent.values[v] = record
	}
	return true
}

// cover makes sure that the memory of a write's response is accounted for. It returns the response if the request's
// handler has reserved that memory to within LargeValueBytes, or if the request loads no stored values. It also returns
// the response if the memory is already charged to the Budget (the memory pool of client requests), or can be charged
// now. Otherwise it releases the response, and returns ErrAnswerTooLarge.
func (m *Machine) cover(c *proto.Command, result *proto.Result) (*proto.Result, error) {
	if result.Body.Len() <= c.Reserved+LargeValueBytes || m.answers.own > 0 || !LoadsValues(c.Request) ||
		m.loans.borrow(m.answers.budget, &result.Body) {
		return result, nil
	}
	if result.Body.Release != nil {
		result.Body.Release()
	}
	return nil, errResponseTooLarge(m.revision)
}

// HasLoans reports whether memory is still charged for responses, so that AgeLoans must be called again.
func (m *Machine) HasLoans() bool {
	return m.loans != nil && m.loans.recent.bytes+m.loans.older.bytes > 0
}

// AgeLoans ends the loans that were made before the previous call of AgeLoans. A loan is memory that the store has
// charged to the Budget, the memory pool of client requests, for a response that exceeded its reservation. A large
// value that responses share stays charged if a response has used it again since that call.
func (m *Machine) AgeLoans() {
	l := m.loans
	if l.older.bytes > 0 {
		m.answers.budget.Return(l.older.bytes)
	}
	l.older = l.recent
	l.recent = loanPeriod{}
}
