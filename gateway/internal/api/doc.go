// Package api contains the handlers of etcd's gRPC services. services.go lists them.
//
// Each call is first counted against a limit, then decoded and admitted (method.go, streams.go). Its handler validates
// it, and reaches the actors through package guard, which checks permissions. A handler returns a response or a domain
// error, which rpcerr turns into a gRPC status. Checks that are stricter than etcd's happen here, before a request is
// proposed, and never when it is applied.
//
// Put and Range log nothing, start no timer and derive no context. The raft actor's periodic sweep times their requests
// out.
package api
