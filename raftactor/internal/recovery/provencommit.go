package recovery

import (
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/raftactor/internal/logentry"
	"troupe/raftactor/internal/wal"
)

// A member changes its voters when it applies a change, and does not campaign while a committed one is unapplied. That
// is safe only while its log has at most one change beyond its commit index: the majorities of two memberships overlap
// if one change lies between them, and need not if two do.
//
// Raft keeps that true, because the append that brings a change also commits the one before. But the WAL has the
// commit index behind the entries, so a power cut can keep the entries alone. Suppose that m3 of m1 to m3 keeps the
// promotions of m4 and m5 in that way. It would win with the vote of m2, while m1 leads m4 and m5.
//
// A leader appends a change only after it has applied the one before. So the later one proves that the earlier one is
// committed. The founding entries, a restore and --force-new-cluster write several changes at once, without a leader.
// Theirs have no request ID, and prove nothing. A part of the founding entries could leave a member as the sole voter.

// CommitProven raises the commit index, in the WAL and in r, as far as the log's membership changes prove it.
func CommitProven(l *wal.Log, r *wal.Recovered) error {
	proven := provenCommit(r.Entries)
	if proven <= r.HardState.GetCommit() {
		return nil
	}
	hard := committedThrough(r, proven)
	if err := l.Append(hard, nil); err != nil {
		return fmt.Errorf("write the commit index: %w", err)
	}
	if err := l.Sync(); err != nil {
		return fmt.Errorf("sync the commit index: %w", err)
	}
	r.HardState = hard
	return nil
}

// committedThrough returns the hard state with a later commit index.
func committedThrough(r *wal.Recovered, commit uint64) *raftpb.HardState {
	hard := &raftpb.HardState{Term: new(r.HardState.GetTerm()), Vote: new(r.HardState.GetVote()), Commit: &commit}
	// The same cut can lose a new term. The member must not follow a leader that is older than what it has committed.
	if term := uint64(r.TermAt(r.Last())); term > hard.GetTerm() {
		hard.Term = &term
		hard.Vote = new(uint64(0))
	}
	return hard
}

// provenCommit returns the index of the change before the last one that a leader has appended, or 0.
func provenCommit(entries []*raftpb.Entry) uint64 {
	var proven, previous uint64
	for _, e := range entries {
		if !logentry.IsConfChange(e) {
			continue
		}
		if logentry.RequestID(e) != 0 {
			proven = previous
		}
		previous = e.GetIndex()
	}
	return proven
}
