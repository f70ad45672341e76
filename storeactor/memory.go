package storeactor

import (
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

// AnswerWithin makes the store charge large responses to a budget, from its next turn on. A write whose response does
// not fit is applied, and answered with ErrAnswerTooLarge.
func (c *Client) AnswerWithin(budget Budget) { c.out.budget.Store(&budget) }

// Meter bounds the memory of a read. If the context of Range or Txn implements it, they call it after each MiB.
type Meter = mvcc.Meter
