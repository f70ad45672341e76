package authactor

import (
	"maps"
	"sync/atomic"

	"troupe/proto"
)

const (
	// tokenShards is a prime, so that logins at regular distances in the log spread over all shards.
	tokenShards = 61
	// shardPeakMin is the size below which a shard is not worth copying.
	shardPeakMin = 16
)

// tokenTable finds simple tokens by the index of their entry. Only len is safe without the owner's mutex.
//
// A Go map keeps its memory when entries are deleted, so a map that has lost a quarter of its entries is replaced by a
// copy. The table has many maps, so that one copy takes little time and memory.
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

// get returns nil if the entry has no token.
func (t *tokenTable) get(index proto.Index) *simpleToken {
	return t.shards[index%tokenShards].tokens[index]
}

// add takes a token whose index is not in the table.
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

// all yields the tokens. The table may change between two of them; a token that is added meanwhile may be left out.
func (t *tokenTable) all(yield func(*simpleToken) bool) {
	for i := range t.shards {
		for index, token := range t.shards[i].tokens {
			// If the shard was copied meanwhile, this is its old map, which still has tokens that were removed later.
			if t.get(index) == token && !yield(token) {
				return
			}
		}
	}
}
