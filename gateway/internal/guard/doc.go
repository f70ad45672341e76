// Package guard is the only path from a client's request to raft, the store, watches and leases. It checks permissions,
// writes the audit log, and passes permitted requests on to package intake. RPC handlers are given a Guard instead of
// the clients of those actors, so a handler cannot skip the checks.
//
// The Guard is not a gRPC interceptor, because the Lock and Election services call other handlers directly, and such
// calls would bypass an interceptor.
package guard
