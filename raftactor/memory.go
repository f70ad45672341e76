package raftactor

import (
	"troupe/raftactor/internal/limits"
)

// LimitMemory overrides Config.Memory while raft runs. A bound of zero restores the configured value. If m.Backlog is
// set, the effective Log is at most half of it. Proposals cannot rise above its default, or its configured value if
// that is higher. Raft truncates its in-memory log when it next handles messages, at the latest after one tick.
//
// LimitMemory never blocks, so an actor may call it.
func (c *Client) LimitMemory(m Memory) { c.memory.Set(m) }

// byteLimits returns the configured limits, linked to the overrides that LimitMemory sets.
func (c *Client) byteLimits(cfg *Config) limits.Bytes {
	bytes := cfg.byteLimits()
	bytes.Live = &c.memory
	return bytes
}

// EntryBytesMax limits the size of an entry's data, even if Config.MaxRequestBytes is higher.
const EntryBytesMax = limits.EntryBytesMax

// Memory limits the memory that raft uses, in bytes. A zero field means the default.
type Memory = limits.Memory
