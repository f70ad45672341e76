// Package guard is the only path on which a client's request can read or change keys, leases, users and the membership,
// or open a watch. It checks permissions, writes the audit log, and passes permitted requests on to package intake. RPC
// handlers are given a Guard, and otherwise only narrow interfaces to the status of raft and the store, so a handler
// cannot skip the checks.
//
// The Guard is not a gRPC interceptor, because the Lock and Election services call other handlers directly, and such
// calls would bypass an interceptor.
package guard
