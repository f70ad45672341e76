package serving

import "errors"

// The errors with which calls are refused and streams end.
var (
	// ErrNoLeader rejects a request, or ends a stream, that requires a leader while the member has none.
	ErrNoLeader = errors.New("gateway: no leader")
	// ErrNotReady is never returned, because calls wait for the member to become ready. It exists only for the error table
	// of package rpcerr.
	ErrNotReady = errors.New("gateway: member is not ready")
	// ErrTryElsewhere rejects a request, or ends a stream, that this member cannot serve but another member may.
	ErrTryElsewhere = errors.New("gateway: this member cannot serve the request; try another")
	// ErrDraining ends requests and streams because the member stops.
	ErrDraining = errors.New("gateway: server stopped")
)
