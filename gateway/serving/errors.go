package serving

import "errors"

// The errors with which calls are refused and streams end.
var (
	// ErrNoLeader rejects a request, or ends a stream, that requires a leader while the member has none.
	ErrNoLeader = errors.New("gateway: no leader")
	// ErrTryElsewhere rejects a request, or ends a stream, that this member cannot serve but another member may.
	ErrTryElsewhere = errors.New("gateway: this member cannot serve the request; try another")
	// ErrDraining ends requests and streams because the member stops.
	ErrDraining = errors.New("gateway: server stopped")
)
