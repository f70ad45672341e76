package mvcc

import (
	"troupe/proto"
)

// A write reserves memory for the values that it will return, as they are before it is proposed. They may be far larger
// when it is applied. Suppose 1,500 small transactions wait in raft, and each returns a key that does not exist yet. A
// put of 1.4 MB overtakes them, and their responses would take 2 GB within a few turns.
//
// So the store borrows a response from the budget if it exceeds its reservation by LargeValueBytes, below which nothing
// is reserved. Responses share one copy of a large value, which is borrowed once. If so many keys have grown that the
// loans exceed responseFreeBytes, the budget may refuse. The write is then applied, and only its response fails.
//
// A loan lasts until the handler has woken, and has charged the response itself. The store does not learn of that, so
// it returns a loan at the second call of AgeLoans.

// loans is what the store has borrowed for responses.
type loans struct {
	recent, older loanPeriod
	// read are the large values that the present entry has read, by their first byte, up to responseFreeBytes.
	read      map[*byte]proto.Version
	readBytes int
}

// loanPeriod is what was borrowed between two calls of AgeLoans. bytes includes the values.
type loanPeriod struct {
	bytes  int64
	values map[proto.Version][]byte
}

// find returns the copy of a version that responses hold, or nil.
func (l *loans) find(v proto.Version) []byte {
	if record := l.recent.values[v]; record != nil {
		return record
	}
	return l.older.values[v]
}

// note remembers a value that the response may refer to.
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

// endEntry forgets what an entry has read.
func (l *loans) endEntry() {
	if l.readBytes > 0 {
		clear(l.read)
		l.readBytes = 0
	}
}

// borrow charges what a response does not share with earlier ones, and reports whether the budget has allowed that.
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

// cover returns the response to a write if its memory is reserved, charged already, or can be borrowed.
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

// HasLoans reports whether AgeLoans must be called again.
func (m *Machine) HasLoans() bool {
	return m.loans != nil && m.loans.recent.bytes+m.loans.older.bytes > 0
}

// AgeLoans returns what was borrowed before its previous call, except for the values that were used again since.
func (m *Machine) AgeLoans() {
	l := m.loans
	if l.older.bytes > 0 {
		m.answers.budget.Return(l.older.bytes)
	}
	l.older = l.recent
	l.recent = loanPeriod{}
}
