package raftactor

import (
	"troupe/raftactor/internal/limits"
	"troupe/raftactor/internal/rafterr"
)

// Errors of requests, of membership changes, of Config.Expelled and of a start. Package internal/rafterr says what each
// means, and whether the request may still be applied.
var (
	ErrTooManyRequests    = rafterr.ErrTooManyRequests
	ErrRequestTooLarge    = rafterr.ErrRequestTooLarge
	ErrTimeout            = rafterr.ErrTimeout
	ErrTimeoutLeaderFail  = rafterr.ErrTimeoutLeaderFail
	ErrNoLeader           = rafterr.ErrNoLeader
	ErrNotLeader          = rafterr.ErrNotLeader
	ErrNeverProposed      = rafterr.ErrNeverProposed
	ErrTransferTimeout    = rafterr.ErrTransferTimeout
	ErrBadTransferee      = rafterr.ErrBadTransferee
	ErrStopped            = rafterr.ErrStopped
	ErrDiskStalled        = rafterr.ErrDiskStalled
	ErrNoSpace            = rafterr.ErrNoSpace
	ErrInvalidRequest     = rafterr.ErrInvalidRequest
	ErrNotEnoughStarted   = rafterr.ErrNotEnoughStarted
	ErrUnhealthy          = rafterr.ErrUnhealthy
	ErrLearnerNotReady    = rafterr.ErrLearnerNotReady
	ErrMemberRemoved      = rafterr.ErrMemberRemoved
	ErrMemberExists       = rafterr.ErrMemberExists
	ErrMemberNotFound     = rafterr.ErrMemberNotFound
	ErrPeerURLExists      = rafterr.ErrPeerURLExists
	ErrMemberNotLearner   = rafterr.ErrMemberNotLearner
	ErrTooManyLearners    = rafterr.ErrTooManyLearners
	ErrRemovedFromCluster = rafterr.ErrRemovedFromCluster
	ErrDataRolledBack     = rafterr.ErrDataRolledBack
	ErrConfig             = rafterr.ErrConfig
	ErrFileBehindLog      = rafterr.ErrFileBehindLog
	ErrFileAheadOfLog     = rafterr.ErrFileAheadOfLog
)

// EntryBytesMax bounds the data of an entry, whatever Config.MaxRequestBytes says.
const EntryBytesMax = limits.EntryBytesMax

// Memory bounds what raft holds, in bytes. Zero means the default.
type Memory = limits.Memory
