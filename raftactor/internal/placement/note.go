package placement

import (
	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
)

// Kind is the meaning of a Note.
type Kind uint8

// The kinds. A member ignores those that it does not know.
const (
	// None is the kind of a message without a note.
	None Kind = iota
	// Plain is a leader's note or a follower's report outside a link check.
	Plain
	// LinkCheck is a leader's request for Links, or a follower's report with them.
	LinkCheck
	// Ping asks another follower for a Pong. Both travel as heartbeat responses, which raft ignores on a follower.
	Ping
	// Pong proves that messages flow both ways.
	Pong
	// LogOnly is the report of a follower that has lost its state machine.
	LogOnly
)

// Note is what members tell each other in heartbeats and their responses. It uses the fields RejectHint, Vote and
// LogTerm, which raft, and so etcd and older versions of troupe, neither sets nor reads in these messages.
type Note struct {
	Kind Kind
	// PauseSeconds is for how long the sender knows that leadership must not be moved.
	PauseSeconds uint8

	// The rest is a follower's report.

	Priority uint16
	// Ready says that it serves its clients and keeps up with the log.
	Ready bool
	Links
	// Load is also part of a Pong.
	Load Load
}

// Links are the voters that a follower reaches.
type Links struct {
	// Voters is the Fingerprint of the list to which the sets refer.
	Voters uint32
	// Responsive are the voters that answer its pings, and Connected those to which its transport is connected.
	Responsive, Connected Set
	// Unused are those of Responsive that have said that they have no clients.
	Unused Set
}

// Set holds positions in the sorted list of voters. It ignores those from 32 on.
type Set uint32

// With returns the set with a position added.
func (s Set) With(position int) Set { return s | 1<<position }

// Has reports whether a position is in the set.
func (s Set) Has(position int) bool { return s&(1<<position) != 0 }

// Fingerprint tells lists of voters apart, because members apply a membership change at different times.
func Fingerprint(voters []proto.MemberID) (sum uint32) {
	for _, id := range voters {
		sum = 31*sum + uint32(id^id>>32)
	}
	return sum
}

// The layout of RejectHint. Vote holds Responsive and Connected.
const (
	kindMask      = 1<<7 - 1
	readyBit      = 1 << 7
	pauseShift    = 8
	priorityShift = 16
	highShift     = 32
)

// The layout of LogTerm. Its high half is Unused.
const (
	// CallsMax is the highest Load.Calls that a note holds.
	CallsMax = 1<<30 - 1
	openBit  = 1 << 30
	knownBit = 1 << 31
)

// Attach writes the note into a heartbeat or a heartbeat response.
func (n Note) Attach(m *raftpb.Message) {
	word := uint64(n.Kind) | uint64(n.PauseSeconds)<<pauseShift | uint64(n.Priority)<<priorityShift |
		uint64(n.Voters)<<highShift
	if n.Ready {
		word |= readyBit
	}
	m.RejectHint = &word
	if sets := uint64(n.Responsive) | uint64(n.Connected)<<highShift; sets != 0 {
		m.Vote = new(sets)
	}
	load := uint64(min(n.Load.Calls, CallsMax)) | uint64(n.Unused)<<highShift
	if n.Load.Open {
		load |= openBit
	}
	if n.Load.Known {
		load |= knownBit
	}
	if load != 0 {
		m.LogTerm = new(load)
	}
}

// NoteOf returns the note of a heartbeat or a heartbeat response.
func NoteOf(m *raftpb.Message) Note {
	word, sets, load := m.GetRejectHint(), m.GetVote(), m.GetLogTerm()
	return Note{Kind: Kind(word & kindMask), Ready: word&readyBit != 0, PauseSeconds: uint8(word >> pauseShift),
		Priority: uint16(word >> priorityShift),
		Voters:   uint32(word >> highShift), Responsive: Set(sets), Connected: Set(sets >> highShift),
		Unused: Set(load >> highShift),
		Load:   Load{Known: load&knownBit != 0, Open: load&openBit != 0, Calls: uint32(load & CallsMax)}}
}
