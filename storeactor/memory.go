package storeactor

import (
	"troupe/proto"
	"troupe/storeactor/internal/backend"
	"troupe/storeactor/internal/mvcc"
)

// LimitMemory replaces the size limit of the value cache that was passed to Restore. A limit of 0 turns the cache
// off. If the cache is larger than the new limit, the call evicts values before it returns. held is the size of the
// remaining values. The cache's table, of up to 32 bytes for each key, is not counted and does not shrink.
//
// LimitMemory never blocks, so an actor may call it.
func (c *Client) LimitMemory(bytes int64) (held int64) { return mvcc.LimitCache(c.State(), bytes) }

// LimitQueue replaces Config.UnwrittenBytes, the limit on writes that wait to be committed to the database, from the
// store's next batch of messages on. The limit is capped at 64 MiB. If more than the new limit is already waiting, the
// store executes nothing until a commit has made space. On a full disk it may exceed the limit by
// backend.DiskFullBytesExtra. However low the limit is, one batch passes after each commit.
//
// LimitQueue never blocks, so an actor may call it.
func (c *Client) LimitQueue(bytes int64) {
	// With a higher limit, the waiting writes would not fit into the backend's mailbox.
	c.out.queueLimit.Store(min(max(bytes, 1), backend.BackendBytesOutstandingMax))
}

// Budget is the memory for the values that the store loads for the responses to writes.
type Budget = mvcc.Budget

// LimitResponses makes the store count the memory of large responses against budget, from the next batch of messages
// on. A write whose response does not fit into the budget is still applied, but its client gets ErrAnswerTooLarge.
func (c *Client) LimitResponses(budget Budget) { c.out.budget.Store(&budget) }

// Meter bounds the memory of a read. If the context passed to Range or Txn implements Meter, the read calls it after
// each MiB.
type Meter = mvcc.Meter

// chargedBytesMin is the least memory that the deletions of one turn must take to be charged to the Budget.
const chargedBytesMin = 1 << 20

// chargedDeletion is the memory that one turn's deletions take. It stays charged to account until revision has been
// committed to the database.
type chargedDeletion struct {
	account  Budget
	revision proto.Revision
	bytes    int64
}

// chargeDeletions counts bytes, the memory of the deletions that were just applied, against the Budget for responses,
// if it is at least chargedBytesMin. It gives back the memory of earlier deletions that have been committed to the
// database. It must run before these deletions' events and responses are sent, so that no watch and no further deletion
// is promised the same memory.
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
