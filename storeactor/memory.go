package storeactor

import (
	"troupe/proto"
	"troupe/storeactor/internal/backend"
	"troupe/storeactor/internal/mvcc"
)

// LimitMemory replaces the bound of the value cache that Restore was given; 0 turns the cache off. If the cache holds
// more, the call drops values before it returns. held is what the remaining values take. The cache's table, of up to 32
// bytes for each key, is not counted and does not shrink.
//
// It never waits, and may be called from an actor's turn.
func (c *Client) LimitMemory(bytes int64) (held int64) { return mvcc.LimitCache(c.State(), bytes) }

// LimitQueue replaces Config.UnwrittenBytes from the store's next turn on, up to 64 MiB. If more than that waits for
// the database already, the store executes nothing until a commit has made space. However low the bound is, one batch
// passes after each commit.
//
// It never waits, and may be called from an actor's turn.
func (c *Client) LimitQueue(bytes int64) {
	// The backend's mailbox has no space for the writes of a larger credit.
	c.out.queueLimit.Store(min(max(bytes, 1), backend.BackendBytesOutstandingMax))
}

// Budget is the memory for the values that the store loads for the responses to writes.
type Budget = mvcc.Budget

// LimitResponses makes the store charge large responses to a budget, from its next turn on. A write whose response does
// not fit is applied, and answered with ErrAnswerTooLarge.
func (c *Client) LimitResponses(budget Budget) { c.out.budget.Store(&budget) }

// Meter bounds the memory of a read. If the context of Range or Txn implements it, they call it after each MiB.
type Meter = mvcc.Meter

// chargedBytesMin is the memory from which the deletions of a turn are charged.
const chargedBytesMin = 1 << 20

// chargedDeletion is charged until the database holds its revision.
type chargedDeletion struct {
	account  Budget
	revision proto.Revision
	bytes    int64
}

// chargeDeletions counts the deletions of a turn, and releases those that are committed. It comes before the turn's
// events and responses, so that no watch and no further deletion is promised the same memory.
func (s *store) chargeDeletions(state *State, bytes int64) {
	for len(s.charged) > 0 && state.Stored(s.charged[0].revision) {
		s.charged[0].account.Return(s.charged[0].bytes)
		s.charged = s.charged[1:]
	}
	budget := s.out.budget.Load()
	if budget == nil || bytes < chargedBytesMin {
		return
	}
	(*budget).Charge(bytes)
	s.charged = append(s.charged, chargedDeletion{*budget, state.Revision, bytes})
}
