package serving

import "errors"

// The errors with which calls are refused and streams end.
var (
	// ErrNoLeader refuses a request that asked for a leader when there is none, and ends streams that did.
	ErrNoLeader = errors.New("gateway: no leader")
	// ErrNotReady is not returned any more: calls wait for the member to become ready. Package gateway exports it.
	ErrNotReady = errors.New("gateway: member is not ready")
	// ErrTryElsewhere refuses a request, or ends a stream, that this member cannot serve and another one may.
	ErrTryElsewhere = errors.New("gateway: this member cannot serve the request; try another")
	// ErrDraining ends requests and streams because the member stops.
	ErrDraining = errors.New("gateway: server stopped")
)
