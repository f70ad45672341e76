package proto

// LeaderPriorityMax is the highest --leader-priority.
const LeaderPriorityMax = 1000

// Placement is the leader's decision on whether another voter should lead instead. The zero value means that the leader
// has found no better voter.
type Placement struct {
	// Preferred is the voter that should lead instead.
	Preferred MemberID        `json:"preferred,omitempty"`
	Reason    PlacementReason `json:"reason,omitempty"`
	// Blocker is the reason why leadership has not been transferred to Preferred, or "".
	Blocker PlacementBlocker `json:"obstacle,omitempty"`
	// PauseSeconds is the remaining time of the pause, if Blocker is BlockerPause.
	PauseSeconds int `json:"pauseSeconds,omitempty"`
}

// PlacementReason is why a voter should lead.
type PlacementReason string

// The values of PlacementReason. ReasonReach takes precedence over ReasonPriority.
const (
	// ReasonReach means that the preferred voter can reach more voters than the leader can.
	ReasonReach PlacementReason = "reach"
	// ReasonPriority means that the preferred voter has a higher --leader-priority than the leader.
	ReasonPriority PlacementReason = "priority"
)

// PlacementBlocker is why a preferred voter does not lead.
type PlacementBlocker string

// The values of PlacementBlocker.
const (
	// BlockerUnreachable means that the preferred voter does not respond to the leader, or accepts no connection from the
	// leader.
	BlockerUnreachable PlacementBlocker = "unreachable"
	// BlockerDisk means that the preferred voter's disk is full or slow.
	BlockerDisk PlacementBlocker = "disk"
	// BlockerUnready means that the preferred voter is starting, stopping or slow to apply entries, or has recently given
	// up leadership because of its disk.
	BlockerUnready PlacementBlocker = "unready"
	// BlockerBehind means that the preferred voter lacks entries that were committed an election timeout ago.
	BlockerBehind PlacementBlocker = "behind"
	// BlockerLinks means that the preferred voter does not reach every voter that the leader reaches.
	BlockerLinks PlacementBlocker = "links"
	// BlockerPause means that leadership was handed over less than a minute ago.
	BlockerPause PlacementBlocker = "pause"
	// BlockerClients means that a transfer would help no client: the leader gets most of the client calls, and the voters
	// that it cannot reach have no clients.
	BlockerClients PlacementBlocker = "clients"
	// BlockerObserving means that the preferred voter has not yet been the better choice for long enough.
	BlockerObserving PlacementBlocker = "observing"
)
