package gateway

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"troupe/gateway/internal/guard"
	"troupe/gateway/internal/intake"
	"troupe/gateway/internal/rpcerr"
	"troupe/gateway/internal/telemetry"
	"troupe/gateway/internal/upstream"
	"troupe/storeactor"
)

// The interfaces through which the gateway uses the actors, and their values.
type (
	// Raft proposes entries and confirms reads. *raftactor.Client satisfies it. A type that embeds the client, and does
	// not wrap Propose, should declare an empty method TracksProposals, which makes writes cheaper.
	Raft = upstream.Raft
	// Store reads the published state; see StoreRoom.
	Store = upstream.Store
	// State summarises one published state of the store.
	State = upstream.State
	// Sizes are the sizes of the database file.
	Sizes = upstream.Sizes
	// HashKV is the hash of a history.
	HashKV = upstream.HashKV
	// Housekeeping is a Store that can defragment, hash and copy its database.
	Housekeeping = upstream.Housekeeping
	// Snapshot is an immutable copy of the database.
	Snapshot = upstream.Snapshot
	// QuotaNotes is a Store that is told which alarms the quota raised.
	QuotaNotes = upstream.QuotaNotes
	// Leases renews and lists leases. *leaseactor.Client satisfies it.
	Leases = upstream.Leases
	// Watch opens watch streams; see WatchRoom.
	Watch = upstream.Watch
	// WatchStream is one client's stream of watches.
	WatchStream = upstream.WatchStream
	// WatchFrame is a WatchResponse without its header.
	WatchFrame = upstream.WatchFrame
	// WatchOwner groups the watch streams of one connection.
	WatchOwner = upstream.WatchOwner
	// Auth identifies callers. *authactor.Client satisfies it.
	Auth = upstream.Auth
	// Auditor takes audit records without blocking. *audit.Log satisfies it.
	Auditor = upstream.Auditor
)

// RequestTimes is the metric etcd_server_request_duration_seconds.
type RequestTimes = telemetry.RequestTimes

// NewRequestTimes creates the metric and registers it with r, unless r is nil.
func NewRequestTimes(r prometheus.Registerer) (*RequestTimes, error) {
	return telemetry.NewRequestTimes(r)
}

// GuardDisk returns a Raft that refuses requests that need space while the disk of the database is full.
//
// Deprecated: the gateway does this by itself for a Store that implements Housekeeping.
func GuardDisk(raft Raft, store interface{ FileStatus() storeactor.FileStatus }) Raft {
	return intake.Disk(raft, store)
}

// TokenOf returns the token of the call that ctx belongs to, or "".
func TokenOf(ctx context.Context) string { return guard.TokenOf(ctx) }

// The gateway's errors. New returns ErrBadConfig; clients get the others as gRPC statuses.
var (
	ErrUnknownAlarm          = rpcerr.ErrUnknownAlarm
	ErrInvalidClientVersion  = rpcerr.ErrInvalidClientVersion
	ErrNoSpace               = rpcerr.ErrNoSpace
	ErrNoLeader              = rpcerr.ErrNoLeader
	ErrNotForLearner         = rpcerr.ErrNotForLearner
	ErrTooManyAnswers        = rpcerr.ErrTooManyAnswers
	ErrTooManyCalls          = rpcerr.ErrTooManyCalls
	ErrNotReady              = rpcerr.ErrNotReady
	ErrDraining              = rpcerr.ErrDraining
	ErrWatchCanceled         = rpcerr.ErrWatchCanceled
	ErrLockExpired           = rpcerr.ErrLockExpired
	ErrCandidateExpired      = rpcerr.ErrCandidateExpired
	ErrElectionNotLeader     = rpcerr.ErrElectionNotLeader
	ErrElectionNoLeader      = rpcerr.ErrElectionNoLeader
	ErrLeaderMissing         = rpcerr.ErrLeaderMissing
	ErrMemberURLs            = rpcerr.ErrMemberURLs
	ErrUnknownMethod         = rpcerr.ErrUnknownMethod
	ErrDowngradeFormat       = rpcerr.ErrDowngradeFormat
	ErrDowngradeTarget       = rpcerr.ErrDowngradeTarget
	ErrDowngradeRunning      = rpcerr.ErrDowngradeRunning
	ErrClusterVersionUnknown = rpcerr.ErrClusterVersionUnknown
	ErrNotImplemented        = rpcerr.ErrNotImplemented
	ErrAuthEnabled           = rpcerr.ErrAuthEnabled
	ErrTooManyReports        = rpcerr.ErrTooManyReports
	ErrBadConfig             = rpcerr.ErrBadConfig
)
