package gateway

import (
	"troupe/gateway/internal/rpcerr"
)

// The gateway's errors. New returns ErrBadConfig; clients get the others as gRPC statuses.
var (
	ErrNoLeader         = rpcerr.ErrNoLeader
	ErrTooManyAnswers   = rpcerr.ErrTooManyAnswers
	ErrDraining         = rpcerr.ErrDraining
	ErrLockExpired      = rpcerr.ErrLockExpired
	ErrCandidateExpired = rpcerr.ErrCandidateExpired
	ErrBadConfig        = rpcerr.ErrBadConfig
)
