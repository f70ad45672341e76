package raftactor

import (
	"troupe/raftactor/internal/rafterr"
	"troupe/raftactor/internal/recovery"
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
	ErrLogContradicts     = rafterr.ErrLogContradicts
	ErrUnknownLeader      = rafterr.ErrUnknownLeader
	ErrConfig             = rafterr.ErrConfig
	ErrFileBehindLog      = rafterr.ErrFileBehindLog
	ErrFileAheadOfLog     = rafterr.ErrFileAheadOfLog
)

// Reasons why ForceAlone refuses: the member is a learner, or its own log does not list it.
var (
	ErrLearnerAlone = recovery.ErrLearnerAlone
	ErrRemovedAlone = recovery.ErrRemovedAlone
)

// ErrOldEtcd marks the refusals of CheckOldEtcd, and those of Snapshots.Receive for the same reasons.
var ErrOldEtcd = recovery.ErrOldEtcd
