package proto

// RecordSum is the checksum of the key and value that one put has stored.
type RecordSum struct {
	Version Version `json:"version"`
	Sum     uint32  `json:"sum"`
}

// PeerDataStatus says what a member has learnt from comparing its data with a peer's, and so whether raft talks to that
// peer.
type PeerDataStatus uint8

// The standings.
const (
	// PeerAdmitted has not been shown to hold other data.
	PeerAdmitted PeerDataStatus = iota
	// PeerUnchecked has not been compared since this member started.
	PeerUnchecked
	// PeerFarBehind cannot be compared until it has caught up, because this member has compacted its revision.
	PeerFarBehind
	// PeerDiffers holds the data of another history.
	PeerDiffers
)
