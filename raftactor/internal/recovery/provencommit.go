package recovery

import (
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/raftactor/internal/logentry"
	"troupe/raftactor/internal/wal"
)

// A member switches to a new set of voters when it applies a membership change, and does not campaign while a
// committed change is unapplied. That is safe only while its log has at most one change beyond its commit index. The
// majorities of two memberships always overlap if one change lies between them, but need not overlap if two do.
//
// Raft maintains this invariant, because the append that brings a change also commits the previous change. But the
// WAL stores the commit index after the entries, so a power cut can keep the entries and lose the commit index.
// Suppose the voters are m1, m2 and m3, and m3 keeps the promotions of m4 and m5 in that way. m3 would win an
// election with the vote of m2, while m1 leads m4 and m5.
//
// A leader appends a change only after it has applied the previous change. So the later change proves that the
// earlier change is committed, and a start raises the commit index accordingly.
//
// A bootstrap, a restore and --force-new-cluster write several changes at once, without a leader. Those changes have
// no request ID, and prove nothing. Committing only some of the bootstrap entries could leave a member as the sole
// voter.

// CommitProven raises the commit index, in the WAL and in r, to the last membership change that a later change in the
// log proves to be committed.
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

// committedThrough returns a copy of r's hard state with the given, higher commit index.
func committedThrough(r *wal.Recovered, commit uint64) *raftpb.HardState {
	hard := &raftpb.HardState{Term: new(r.HardState.GetTerm()), Vote: new(r.HardState.GetVote()), Commit: &commit}
	// The power cut that lost the commit index can also have lost a new term. Restore the term, because the member must
	// not follow a leader whose term is older than an entry that the member has committed.
	if term := uint64(r.TermAt(r.Last())); term > hard.GetTerm() {
		hard.Term = &term
		hard.Vote = new(uint64(0))
	}
	return hard
}

// provenCommit finds the last membership change that a leader has appended, and returns the index of the change
// before it. It returns 0 if there is no such pair.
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
