package raftcore

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"go.etcd.io/raft/v3/raftpb"
	pb "google.golang.org/protobuf/proto"

	"troupe/proto"
	"troupe/raftactor/internal/rafterr"
)

// Raft assumes that two entries with the same index and term are equal, because a term has only one leader. A voter
// that returns on an old copy of its volume breaks that assumption.
//
// Suppose m2 has elected m3 in term 3. m3 appends entry 51, and is cut off. m2 forgets its vote and elects m1 in term
// 3, and m1 commits a different entry 51. When m3 is back, it would apply its own entry 51. The comparison of the
// members' databases (datastatus.go) comes too late to prevent this, because it sees only what has been applied. So
// these rules hold:
//   - A member that follows one leader drops the messages of another leader of the same term. Its responses would let
//     m3 commit entries and serve reads.
//   - A member exits if one of its uncommitted entries differs from the leader's entry with the same index and term.
//     It compares the entries that an append carries. Until a follower has accepted an append, the leader also adds
//     the checksum of the entry that precedes the append. Entries contain their requests' IDs, so equal entries have
//     equal predecessors.
//   - A voter rejects a candidate whose log ends before the voter's commit index.
//
// The checksum is sent in the append's Context, which raft does not use. If a leader sends no checksum, the preceding
// entry is assumed to match.

// bootstrapTerm is the term of the entries that each initial member writes for itself. Their data is not compared,
// because different programs encode them differently.
const bootstrapTerm = 1

// isDuplicateLeader reports whether a message comes from a second leader of this member's term.
func (c *Core) isDuplicateLeader(m *raftpb.Message) bool {
	return m.GetTerm() == uint64(c.term) && c.leader != 0 && !c.leads() && m.GetFrom() != uint64(c.leader)
}

// candidateLacksCommitted reports whether m is a vote request from a candidate whose log ends before this member's
// commit index.
//
// Raft prefers the log with the later last term, however short that log is. Suppose that m2 has elected m3 in terms 3
// and 4, and then returns on an old volume. m2 and m1 commit new writes in term 3. When m3 returns, its last entry has
// term 4, so both would vote for m3, and then exit because their committed entries contradict the leader's.
//
// Without a forgotten vote, a candidate that lacks a committed entry cannot win, so the rejection delays no election.
func (c *Core) candidateLacksCommitted(m *raftpb.Message) bool {
	return asksForVote(m) && m.GetIndex() < c.node.BasicStatus().GetCommit()
}

// withoutLastTerm returns a copy of a vote request that raft rejects as outdated. The request must not simply be
// dropped: without pre-vote, the request and its rejection are how the two members learn each other's terms.
func withoutLastTerm(m *raftpb.Message) *raftpb.Message {
	outdated := pb.CloneOf(m)
	outdated.LogTerm = nil
	return outdated
}

// attachChecksum adds the checksum of the preceding entry to the append m, if the follower has not yet accepted an
// append from this leader.
func (c *Core) attachChecksum(m *raftpb.Message) {
	if m.GetType() != raftpb.MsgApp || c.office.matched[proto.MemberID(m.GetTo())] {
		return
	}
	if prev := c.log.entry(m.GetIndex()); prev != nil && prev.GetTerm() == m.GetLogTerm() {
		m.Context = checksum(prev)
	}
}

// noteMatch records that a follower has accepted an append, after which attachChecksum stops adding the checksum of the
// preceding entry to that follower's appends. The checksum reveals two different entries with the same index and term.
// From the accepted append on, the follower gets every entry, and itself compares the entries that it already has.
func (c *Core) noteMatch(m *raftpb.Message) {
	if m.GetType() == raftpb.MsgAppResp && !m.GetReject() && c.leads() && m.GetTerm() == uint64(c.term) {
		c.office.matched[proto.MemberID(m.GetFrom())] = true
	}
}

func checksum(e *raftpb.Entry) []byte {
	return binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(e.GetData()))
}

// failStopIfTermReused checks whether the append m carries or follows an entry whose data differs from this member's
// uncommitted entry with the same index and term. If so, it makes this member exit, and returns true.
func (c *Core) failStopIfTermReused(m *raftpb.Message) bool {
	if m.GetTerm() < uint64(c.term) || c.leads() {
		return false
	}
	own := c.uncommitted(m.GetIndex(), m.GetLogTerm())
	if own != nil && len(m.GetContext()) > 0 && !bytes.Equal(checksum(own), m.GetContext()) {
		c.failStopForReuse(m, own)
		return true
	}
	for _, e := range m.GetEntries() {
		if own := c.uncommitted(e.GetIndex(), e.GetTerm()); own != nil && !bytes.Equal(own.GetData(), e.GetData()) {
			c.failStopForReuse(m, own)
			return true
		}
	}
	return false
}

// uncommitted returns this member's uncommitted entry with the given index and term. Raft would assume that this
// entry equals the leader's, and later apply it. The result is nil if there is no such entry, and for bootstrapTerm.
func (c *Core) uncommitted(index, term uint64) *raftpb.Entry {
	if e := c.log.entry(index); e.GetTerm() == term && term > bootstrapTerm && index > c.hard.GetCommit() {
		return e
	}
	return nil
}

func (c *Core) failStopForReuse(m *raftpb.Message, own *raftpb.Entry) {
	c.rolledBack = true
	c.emit(FailStop{fmt.Errorf("%w: leader %x has another entry %d of term %d. So that term had two leaders, because a "+
		"voter runs on an old copy of its volume. Keep every data directory, and compare both sides before you replace "+
		"anything: see \"Members that differ\" in docs/split.md", rafterr.ErrLogContradicts, m.GetFrom(),
		own.GetIndex(), own.GetTerm())})
}
