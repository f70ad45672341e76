package raftactor

import (
	"troupe/raftactor/internal/limits"
)

// LimitMemory replaces Config.Memory; a bound of zero returns to the configured one. Log counts for at most half of
// Backlog, and Proposals rises at most to its default. Raft cuts its log in its next turn, at the latest after a tick.
//
// It never waits, and may be called from an actor's turn.
func (c *Client) LimitMemory(m Memory) { c.memory.Set(m) }

// byteLimits returns the configured limits, which follow LimitMemory.
func (c *Client) byteLimits(cfg *Config) limits.Bytes {
	bytes := cfg.byteLimits()
	bytes.Live = &c.memory
	return bytes
}

// EntryBytesMax bounds the data of an entry, whatever Config.MaxRequestBytes says.
const EntryBytesMax = limits.EntryBytesMax

// Memory bounds what raft holds, in bytes. Zero means the default.
type Memory = limits.Memory
