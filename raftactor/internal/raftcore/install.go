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

// A follower installs a leader's snapshot through the same actors as entries:
//  1. Snapshots.Receive makes the database durable as INDEX.snap.db, and offers it to raft.
//  2. The wal actor writes the snapshot record and a hard state that commits it. After a crash from here on, the next
//     start finishes the install (FinishInstall). So raft acknowledges the snapshot, and appends the entries after
//     it.
//  3. The apply actor and the store switch to the snapshot, after the batches that they already have. Later entries are
//     held until the store serves the snapshot's data. On a member that has no usable database (logonly.go), the apply
//     actor takes only the membership, and the file stays for the next start.

// onOfferSnapshot passes a leader's snapshot to raft, and responds whether raft has accepted it. Raft ignores a
// snapshot that is out of date or that its log already covers.
func (c *Core) onOfferSnapshot(m *OfferSnapshot) {
	taken := false
	// A database that etcd wrote can be ahead of the commit index. An older snapshot must not replace it.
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

// persistSnapshot restarts the log at a snapshot that raft has accepted. Raft's responses are attached to an empty
// append, which the wal actor completes after it has written the snapshot record.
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
	// A proposal that was sent to the leader may be part of the snapshot, where this member cannot see its result. So
	// the proposal fails with an unknown outcome, and is not repeated.
	for _, p := range slices.Clone(c.proposals.order[c.proposals.head:]) {
		if !p.done && p.Entry == nil {
			c.fail(p, rafterr.ErrTimeout)
		}
	}
}

// handOverInstall queues a snapshot whose record is durable for the apply actor, after all entries that were
// committed before the snapshot.
func (c *Core) handOverInstall() {
	q, index := &c.applies, uint64(c.installing.Index)
	q.held = append(q.held, &ApplyWork{Install: c.installing})
	q.outstanding = append(q.outstanding, outstandingApply{first: index, last: index})
	q.given = index
}
