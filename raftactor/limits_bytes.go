package raftactor

import "troupe/raftactor/internal/wal"

// EntryBytesMax bounds the data of an entry, whatever Config.MaxRequestBytes says. With its headers, an entry must fit
// into a WAL record and a peer message.
const EntryBytesMax = wal.RecordBytesMax - 1<<20

// byteLimits are the limits in bytes that depend on the configuration. The zero value gives the defaults.
type byteLimits struct {
	// raisedBy is how far MaxRequestBytes exceeds its default. Queues grow by as much, so that the largest request
	// and ordinary traffic do not shut each other out.
	raisedBy int
}

func (cfg *Config) byteLimits() byteLimits {
	return byteLimits{raisedBy: max(0, cfg.MaxRequestBytes-maxRequestBytesDefault)}
}

// pending bounds the proposals without an answer, and the normal lane of raft's mailbox.
func (b byteLimits) pending() int { return proposalsPendingBytesMax + b.raisedBy }

// uncommitted is raft's MaxUncommittedEntriesSize, which counts a leader's entries until they are applied. Beyond it
// raft refuses everything, so it is above all that a member admits itself.
func (b byteLimits) uncommitted() uint64 {
	return uint64(b.pending()) + proposalsOwnBytesMax + 2*committedBytesMax
}
