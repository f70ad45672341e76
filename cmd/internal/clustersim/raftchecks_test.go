package clustersim

import (
	"bytes"
	"math"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	gproto "google.golang.org/protobuf/proto"

	"troupe/proto"
)

// Raft's own invariants, beside oneLeader.
const (
	stateAdvances   invariant = "a running member's term and commit index never decrease"
	oneVote         invariant = "a member votes for one candidate in a term"
	logMatching     invariant = "logs that share an entry share all before it"
	leaderAppends   invariant = "a leader only appends to its log"
	leaderComplete  invariant = "a leader has all that earlier terms have committed"
	commitsAgree    invariant = "an index is committed with one entry"
	oneChangeOpen   invariant = "no log holds two membership changes beyond its commit index"
	appliedIsStored invariant = "a member applies only what its own WAL has synced"
)

type position struct{ index, term uint64 }

// raftHistory is what all members of a cluster have held.
type raftHistory struct {
	entries map[position]heldEntry
	// committed has the term of each committed index.
	committed map[uint64]uint64
	// committedBy has the last entry that a member in each term knew to be committed.
	committedBy map[uint64]position
	votes       map[ballot]uint64
}

type heldEntry struct {
	*raftpb.Entry
	previousTerm uint64
}

type ballot struct{ voter, term uint64 }

func newRaftHistory() *raftHistory {
	return &raftHistory{entries: map[position]heldEntry{}, committed: map[uint64]uint64{},
		committedBy: map[uint64]position{}, votes: map[ballot]uint64{}}
}

// raftState is a member's state after a turn.
type raftState struct {
	term, commit uint64
	last         position
	leads        bool
}

// ObserveRaft is called by the raft actor at its start and after each turn.
func (p *process) ObserveRaft(status raft.BasicStatus, log raft.Storage) {
	w, before, last := p.w, p.raft, must(log.LastIndex())
	now := raftState{term: status.GetTerm(), commit: status.GetCommit(), last: position{last, must(log.Term(last))},
		leads: status.RaftState == raft.StateLeader}
	if now == before {
		return
	}
	p.raft = now
	if now.leads {
		p.proposals.ledIn = proto.Term(now.term)
	} else if before.leads {
		p.ledUntil = w.now()
	}
	if now.term < before.term || now.commit < before.commit || now.commit > last {
		w.fail(stateAdvances, "%s goes from %+v to %+v", p.Name, before, now)
		return
	}
	if now.leads && before.leads && now.term == before.term && !holds(log, before.last) {
		w.fail(leaderAppends, "%s has lost %+v", p.Name, before.last)
	}
	p.checkOpenChanges(entriesAfter(log, now.commit))
	// Where disks are lost or copied on purpose, a run has several histories.
	if w.forming == nil && w.crashes == nil && !p.refounded {
		p.compareLog(log, before.commit)
	}
}

// entriesAfter leaves out those that are no longer in memory.
func entriesAfter(log raft.Storage, index uint64) []*raftpb.Entry {
	return must(log.Entries(max(index+1, must(log.FirstIndex())), must(log.LastIndex())+1, math.MaxUint64))
}

// holds is true too for an entry that has left the memory, which was compared while it was there.
func holds(log raft.Storage, at position) bool {
	term, err := log.Term(at.index)
	return at.index+1 < must(log.FirstIndex()) || err == nil && term == at.term
}

// checkOpenChanges counts the founding entries, which are those of term 1, as one change.
func (p *process) checkOpenChanges(uncommitted []*raftpb.Entry) {
	var earlier *raftpb.Entry
	for _, e := range uncommitted {
		if e.GetType() == raftpb.EntryNormal {
			continue
		}
		if earlier != nil && e.GetTerm() > 1 {
			p.w.fail(oneChangeOpen, "%s has committed %d, and holds %d and %d", p.Name, p.raft.commit, earlier.GetIndex(),
				e.GetIndex())
		}
		earlier = e
	}
	p.openChange = earlier.GetIndex()
}

// compareLog compares the entries after an index with those of all members, at all times.
func (p *process) compareLog(log raft.Storage, after uint64) {
	w, h, now := p.w, p.w.raft, p.raft
	for _, e := range entriesAfter(log, after) {
		at, previousTerm := position{e.GetIndex(), e.GetTerm()}, must(log.Term(e.GetIndex()-1))
		known, seen := h.entries[at]
		if !seen {
			h.entries[at] = heldEntry{gproto.CloneOf(e), previousTerm}
		} else if known.previousTerm != previousTerm || known.GetType() != e.GetType() || !bytes.Equal(known.Data, e.Data) {
			w.fail(logMatching, "%s has another entry %+v, or another before it", p.Name, at)
		}
		if at.index <= now.commit {
			p.noteCommitted(at)
		}
	}
	p.noteCommitted(position{now.commit, must(log.Term(now.commit))}) // which may be a snapshot's
	for term := uint64(1); now.leads && term < now.term; term++ {
		if at := h.committedBy[term]; !holds(log, at) {
			w.fail(leaderComplete, "%s leads term %d without %+v", p.Name, now.term, at)
		}
	}
}

func (p *process) noteCommitted(at position) {
	h := p.w.raft
	if term, known := h.committed[at.index]; known && term != at.term {
		p.w.fail(commitsAgree, "%s commits %+v, which had term %d", p.Name, at, term)
	}
	h.committed[at.index] = at.term
	if at.index > h.committedBy[p.raft.term].index {
		h.committedBy[p.raft.term] = at
	}
}

// checkVote takes each message that is sent. A leader has voted for itself.
func (p *process) checkVote(m *raftpb.Message) {
	candidate := m.GetTo()
	switch {
	case p.w.forming != nil, p.refounded:
		return
	case fromLeader(m):
		candidate = m.GetFrom()
	case m.GetType() != raftpb.MsgVoteResp || m.GetReject():
		return
	}
	votes, b := p.w.raft.votes, ballot{m.GetFrom(), m.GetTerm()}
	if other, voted := votes[b]; voted && other != candidate {
		p.w.fail(oneVote, "%s votes for m%d and m%d in term %d", p.Name, other, candidate, b.term)
	}
	votes[b] = candidate
}

// checkStored takes the last request of a batch. Mutations of the disk are left to their own checkers, and a leader's
// snapshot may have replaced the WAL meanwhile.
func (p *process) checkStored(c *proto.Command, request []byte) {
	if w := p.w; w.mix.faults > 0 && w.bug == none && !p.receiving && !p.disk.HoldsDurably(walDir, request) {
		w.fail(appliedIsStored, "%s applies entry %d", p.Name, c.Index)
	}
}
