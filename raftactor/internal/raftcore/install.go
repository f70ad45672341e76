package raftcore

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/internal/rafterr"
	"troupe/raftactor/internal/wal"
	"troupe/raftactor/internal/walactor"
)

// A leader's snapshot travels the way entries do:
//
//  1. Snapshots.Receive makes the database durable as INDEX.snap.db and offers it to raft.
//  2. wal writes the snapshot record and a hard state that commits it. From here on a start finishes the install
//     (FinishInstall), so raft acknowledges the snapshot and appends the entries after it.
//  3. apply and the store switch, behind the batches they already have. Later entries are held until that is published.
//     Without a state machine, apply only takes the membership, and the file stays for the next start.

// onOfferSnapshot steps a snapshot. Raft ignores one that is out of date or that its log already covers.
func (c *Core) onOfferSnapshot(m *OfferSnapshot) {
	taken := false
	// A database that etcd wrote can be ahead of the commit index, and must not go back.
	behind := uint64(m.Install.Index) > c.hard.GetCommit() && m.Install.Index <= c.published
	if c.installing == nil && c.mayHear(m.Message) && !c.isDuplicateLeader(m.Message) && !behind {
		before := c.restored
		_ = c.node.Step(m.Message) // a MsgSnap has no error
		c.absorbReady()            // at once, so that no entry shares a write with the snapshot
		taken = c.restored != before
		if taken {
			c.installing = m.Install
		}
	}
	c.emit(RespondToOffer{m.Taken, taken})
}

// persistSnapshot restarts the log at a snapshot that raft has accepted. The responses wait for an empty append, which
// wal completes after the snapshot record.
func (c *Core) persistSnapshot(m *raftpb.Message) {
	meta := m.GetSnapshot().GetMetadata()
	actors.Must(len(m.GetEntries()) == 0 && c.hard.GetCommit() == meta.GetIndex(),
		"snapshot %d came with %d entries and commit index %d", meta.GetIndex(), len(m.GetEntries()), c.hard.GetCommit())
	c.restored, c.conf, c.hardWaits = proto.Index(meta.GetIndex()), meta.GetConfState(), false
	*c.log = *NewMemLog(c.restored, proto.Term(meta.GetTerm()), c.hard, c.conf, nil)
	c.emit(SaveSnapshot{&walactor.Snapshot{
		Record:    wal.SnapshotRecord{Index: c.restored, Term: proto.Term(meta.GetTerm()), ConfState: c.conf},
		HardState: c.hard,
		Data:      m.GetSnapshot().GetData(),
	}})
	c.persist(nil, m.GetResponses(), false)
	// What was sent to the leader may be inside the snapshot, where its result cannot be seen. So it is not repeated.
	for _, p := range slices.Clone(c.proposals.order[c.proposals.head:]) {
		if !p.done && p.Entry == nil {
			c.fail(p, rafterr.ErrTimeout)
		}
	}
}

// handOverInstall gives apply the snapshot whose record is durable, behind all entries committed before it.
func (c *Core) handOverInstall() {
	q, index := &c.applies, uint64(c.installing.Index)
	q.held = append(q.held, &ApplyWork{Install: c.installing})
	q.outstanding = append(q.outstanding, outstandingApply{first: index, last: index})
	q.given = index
}
