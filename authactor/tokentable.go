package authactor

import (
	"maps"
	"sync/atomic"

	"troupe/proto"
)

const (
	// tokenShards is a prime, so that logins whose raft indexes are evenly spaced still spread over all shards.
	tokenShards = 61
	// shardPeakMin is how many tokens a shard's map must have held before it is worth copying the map to free memory.
	shardPeakMin = 16
)

// tokenTable maps the raft index of a login entry to its simple token. All methods except len require simpleTokens.mu.
//
// A Go map keeps its memory when entries are deleted, so a map that has lost a quarter of its entries is replaced by a
// smaller copy, unless it never held shardPeakMin entries. The table is split into many maps (shards), so that each
// copy takes little time and memory.
type tokenTable struct {
	shards [tokenShards]tokenShard
	count  atomic.Int64
}

type tokenShard struct {
	tokens map[proto.Index]*simpleToken
	// peak is the largest length that this map has had.
	peak int
}

func (t *tokenTable) len() int64 { return t.count.Load() }

// get returns the token of the login entry at index, or nil.
func (t *tokenTable) get(index proto.Index) *simpleToken {
	return t.shards[index%tokenShards].tokens[index]
}

// add inserts a token. The table must not have a token with the same index.
func (t *tokenTable) add(token *simpleToken) {
	shard := &t.shards[token.index%tokenShards]
	if shard.tokens == nil {
		shard.tokens = map[proto.Index]*simpleToken{}
	}
	shard.tokens[token.index] = token
	shard.peak = max(shard.peak, len(shard.tokens))
	t.count.Add(1)
}

// remove drops a token that is in the table.
func (t *tokenTable) remove(token *simpleToken) {
	shard := &t.shards[token.index%tokenShards]
	delete(shard.tokens, token.index)
	t.count.Add(-1)
	if n := len(shard.tokens); shard.peak >= shardPeakMin && n < shard.peak*3/4 {
		smaller := make(map[proto.Index]*simpleToken, n) // maps.Clone would keep the capacity
		maps.Copy(smaller, shard.tokens)
		shard.tokens = smaller
		shard.peak = n
	}
}

// all yields the tokens. The caller may modify the table during the iteration. A token that is added during the
// iteration may be left out.
func (t *tokenTable) all(yield func(*simpleToken) bool) {
	for i := range t.shards {
		for index, token := range t.shards[i].tokens {
			// If remove has replaced the shard's map during the iteration, this loop still reads the old map. Skip the
			// tokens that have since been removed from the new map.
			if t.get(index) == token && !yield(token) {
				return
			}
		}
	}
}
