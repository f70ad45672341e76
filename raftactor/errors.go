package raftactor

import (
	"troupe/raftactor/internal/rafterr"
	"troupe/raftactor/internal/recovery"
)

// The errors of requests, of membership changes, of Config.Expelled and of a member's start. Package internal/rafterr
// documents what each error means, and whether the request may still be applied.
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

// The errors of ForceAlone for a member that is a learner, and for a member that its own log does not list.
var (
	ErrLearnerAlone = recovery.ErrLearnerAlone
	ErrRemovedAlone = recovery.ErrRemovedAlone
)

// ErrOldEtcd is wrapped by the errors with which CheckOldEtcd rejects data of etcd 3.5 or older, and by the errors with
// which Snapshots.Receive rejects a snapshot for the same reasons.
var ErrOldEtcd = recovery.ErrOldEtcd
