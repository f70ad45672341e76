package proto

// RecordSum is the checksum of the key and value that one put has stored.
type RecordSum struct {
	Version Version `json:"version"`
	Sum     uint32  `json:"sum"`
}

// PeerDataStatus is the result of comparing this member's data with a peer's data. It determines whether raft exchanges
// messages with that peer.
type PeerDataStatus uint8

// The values of PeerDataStatus.
const (
	// PeerAdmitted means that nothing has shown the peer to hold different data.
	PeerAdmitted PeerDataStatus = iota
	// PeerUnchecked means that the peer's data has not been compared since this member started.
	PeerUnchecked
	// PeerFarBehind means that the data cannot be compared until the peer has caught up, because this member has compacted
	// the peer's revision.
	PeerFarBehind
	// PeerDiffers means that the peer holds the data of another timeline, so its data has diverged from this member's.
	PeerDiffers
)
