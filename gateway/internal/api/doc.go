// Package api contains the handlers of etcd's gRPC services. services.go lists them.
//
// Each call is first counted against a limit, then decoded and admitted (method.go, streams.go). Its handler validates
// it, and reaches keys, leases and users through package guard, which checks permissions. A handler returns a response
// or a domain error, which rpcerr turns into a gRPC status. Checks that are stricter than etcd's happen before a
// request is proposed, and never when it is applied.
//
// A Put or Range that is neither slow nor held up logs nothing, starts no timer and derives no context. Requests that
// wait in raft need no timer, because the raft actor periodically fails those that have timed out.
package api
