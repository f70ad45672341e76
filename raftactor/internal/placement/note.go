package placement

import (
	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
)

// Kind is the meaning of a Note.
type Kind uint8

// The kinds of Note. A member ignores a note of an unknown kind.
const (
	// None is the kind of a message without a note.
	None Kind = iota
	// Plain is a leader's note, or a follower's report, while no link check is running.
	Plain
	// LinkCheck is a leader's request that the followers report their Links, or a follower's report that includes them.
	LinkCheck
	// Ping is a follower's request for a Pong from another follower. Both are sent as heartbeat responses, which raft
	// ignores on a follower.
	Ping
	// Pong is the response to a Ping. It proves that messages flow in both directions between the two followers.
	Pong
	// LogOnly is the report of a follower that has lost its state machine.
	LogOnly
)

// Note is the information that members add to raft's heartbeats and heartbeat responses, so that the leader can find a
// voter that would be a better leader. It is encoded in the message fields RejectHint, Vote and LogTerm. The raft
// library neither sets nor reads those fields in these messages, so etcd and older versions of troupe ignore a Note.
type Note struct {
	Kind Kind
	// PauseSeconds is the remaining time of the sender's Pause, during which leadership must not be moved.
	PauseSeconds uint8

	// The remaining fields are a follower's report to the leader.

	Priority uint16
	// Ready is set if the follower serves its clients and keeps up with the log.
	Ready bool
	Links
	// Load is the sender's client load. A Pong includes it too.
	Load Load
}

// Links are the voters that a follower reaches.
type Links struct {
	// Voters is the Fingerprint of the list of voters that the positions in the sets refer to.
	Voters uint32
	// Responsive are the voters that respond to the follower's pings. Connected are the voters to which the follower's
	// transport has a connection.
	Responsive, Connected Set
	// Unused are the voters in Responsive that have reported that they have no clients.
	Unused Set
}

// Set is a bit set of positions in the sorted list of voters. Positions of 32 and above are ignored.
type Set uint32

// With returns the set with a position added.
func (s Set) With(position int) Set { return s | 1<<position }

// Has reports whether a position is in the set.
func (s Set) Has(position int) bool { return s&(1<<position) != 0 }

// Fingerprint returns a hash of a list of voters. A Set identifies voters by their positions in that list. Members
// apply a membership change at different times, so the receiver of a Set must check that the sender has the same list.
func Fingerprint(voters []proto.MemberID) (sum uint32) {
	for _, id := range voters {
		sum = 31*sum + uint32(id^id>>32)
	}
	return sum
}

// The bit layout of a Note in the message's RejectHint field. The Vote field holds Responsive and Connected.
const (
	kindMask      = 1<<7 - 1
	readyBit      = 1 << 7
	pauseShift    = 8
	priorityShift = 16
	highShift     = 32
)

// The bit layout of a Note's Load in the low half of the message's LogTerm field. The high half holds Links.Unused.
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
