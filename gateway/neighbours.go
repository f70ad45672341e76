package gateway

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"troupe/gateway/internal/guard"
	"troupe/gateway/internal/telemetry"
	"troupe/gateway/internal/upstream"
)

// These aliases name the interfaces through which the gateway calls the member's actors, and the types that those
// interfaces use.
type (
	// Raft proposes entries and confirms reads. *raftactor.Client satisfies it.
	Raft = upstream.Raft
	// Store reads the state that the store has published. AdaptStore creates one.
	Store = upstream.Store
	// State summarises one published state of the store.
	State = upstream.State
	// Sizes are the sizes of the database file.
	Sizes = upstream.Sizes
	// HashKV is the hash of the keys and their revisions, as the HashKV call returns it.
	HashKV = upstream.HashKV
	// Housekeeping is a Store that can defragment, hash and copy its database.
	Housekeeping = upstream.Housekeeping
	// Snapshot is an immutable copy of the database.
	Snapshot = upstream.Snapshot
	// Leases renews and lists leases. *leaseactor.Client satisfies it.
	Leases = upstream.Leases
	// Watch opens watch streams; see AdaptWatch.
	Watch = upstream.Watch
	// WatchStream is one client's stream of watches.
	WatchStream = upstream.WatchStream
	// WatchFrame is a WatchResponse without its header.
	WatchFrame = upstream.WatchFrame
	// Auth identifies callers. *authactor.Client satisfies it.
	Auth = upstream.Auth
	// Auditor accepts audit records without blocking. *audit.Log satisfies it.
	Auditor = upstream.Auditor
)

// RequestTimes is the metric etcd_server_request_duration_seconds.
type RequestTimes = telemetry.RequestTimes

// NewRequestTimes creates the metric and registers it with r, unless r is nil.
func NewRequestTimes(r prometheus.Registerer) (*RequestTimes, error) {
	return telemetry.NewRequestTimes(r)
}

// TokenOf returns the authentication token of the call that ctx belongs to, or "".
func TokenOf(ctx context.Context) string { return guard.TokenOf(ctx) }
