//go:build long

package clustersim

import "testing"

// raftMistakes are for TestSeeds. Most stand where troupe changes or forges what raft sends or stores.
var raftMistakes = []mistake{
	{"a check lowers the commit index", raftCore + "probes.go", "before sent.sentAt = c.now",
		"if len(sent.followed) > 1 { m.Commit = new(min(m.GetCommit(), sent.followed[1])) }", oneChangeOpen},
	{"a late append loses a new entry", raftCore + "lateappend.go", "before m.Index, m.LogTerm, m.Entries =",
		"commit++", noFailStop},
	{"a start trusts a torn commit index", "raftactor/internal/recovery/provencommit.go",
		"proven <= r.HardState.GetCommit()", "true", oneChangeOpen},
	{"an append from the WAL lacks the commit index", raftCore + "backfill.go", "before c.sendAppend(b, b.sent, uint64(",
		"defer func(h *raftpb.HardState) { c.hard = h }(c.hard); c.hard = nil", oneChangeOpen},
	{"merged appends keep the first commit index", "raftactor/transport/condense.go", "before return &raftpb.Message{",
		"next = &raftpb.Message{Commit: first.Commit, Entries: next.Entries}", oneChangeOpen},
	{"a removal is announced once", raftCore + "removal.go", "c.now > c.lastHeartbeats.until", "true", liveness},
	{"no pings", raftCore + "linkcheck.go", "c.now < s.nextPing", "true", leaderPlaced},
	{"a full disk is not reported", raftCore + "slowdisk.go", "before m.Reject = new(true)", "return", leadershipSettles},
	{"votes count before the term is synced", raftCore + "slowdisk.go", "!c.SyncingVote()", "true", termDurable},
	{"a storage answer vouches for later entries", raftCore + "appends.go", "before m.Term = new(uint64(c.term))",
		"last := c.log.last(); term, _ := c.log.Term(last); m.Index, m.LogTerm = &last, &term", appliedIsStored},
	{"a time is noted before its read is applied", "storeactor/internal/caretaker/times.go", "state.Applied < r.index",
		"false", notesAreTrue},
}

func TestInjectedRaftBugs(t *testing.T) { requireFound(t, "../../..", raftMistakes) }
