package proto

// LeaderPriorityMax is the highest --leader-priority.
const LeaderPriorityMax = 1000

// Placement is a leader's judgement of who should lead. The zero value means that it knows no better voter.
type Placement struct {
	// Preferred is the voter that should lead instead.
	Preferred MemberID        `json:"preferred,omitempty"`
	Reason    PlacementReason `json:"reason,omitempty"`
	// Blocker is why leadership has not moved there.
	Blocker PlacementBlocker `json:"obstacle,omitempty"`
	// PauseSeconds is what is left of BlockerPause.
	PauseSeconds int `json:"pauseSeconds,omitempty"`
}

// PlacementReason is why a voter should lead.
type PlacementReason string

// The reasons, the stronger one first.
const (
	// ReasonReach means that the voter reaches more voters than the leader.
	ReasonReach PlacementReason = "reach"
	// ReasonPriority means that it has a higher --leader-priority.
	ReasonPriority PlacementReason = "priority"
)

// PlacementBlocker is why a preferred voter does not lead.
type PlacementBlocker string

// The obstacles.
const (
	// BlockerUnreachable means that the voter does not answer the leader, or accepts no connection from it.
	BlockerUnreachable PlacementBlocker = "unreachable"
	// BlockerDisk means that its disk is full or slow.
	BlockerDisk PlacementBlocker = "disk"
	// BlockerUnready means that it is starting, stopping or slow to apply, or has lately handed over for its disk.
	BlockerUnready PlacementBlocker = "unready"
	// BlockerBehind means that it lacks entries that were committed an election timeout ago.
	BlockerBehind PlacementBlocker = "behind"
	// BlockerLinks means that it does not reach every voter that the leader reaches.
	BlockerLinks PlacementBlocker = "links"
	// BlockerPause means that leadership was handed over less than a minute ago.
	BlockerPause PlacementBlocker = "pause"
	// BlockerClients means that the leader has most of the client calls, and the voters that it misses have no clients.
	BlockerClients PlacementBlocker = "clients"
	// BlockerObserving means that it has not been the better choice for long enough.
	BlockerObserving PlacementBlocker = "observing"
)
