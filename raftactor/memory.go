package raftactor

import "troupe/raftactor/internal/limits"

// LimitMemory replaces Log and Backlog of Config.Memory; a bound of zero returns to the configured one. Log counts for
// at most half of Backlog, and Proposals is ignored. Raft cuts its log in its next turn, at the latest after one tick.
//
// It never waits, and may be called from an actor's turn.
func (c *Client) LimitMemory(m Memory) { c.memory.Set(m) }

// byteLimits returns the configured limits, which follow LimitMemory.
func (c *Client) byteLimits(cfg *Config) limits.Bytes {
	bytes := cfg.byteLimits()
	bytes.Live = &c.memory
	return bytes
}
