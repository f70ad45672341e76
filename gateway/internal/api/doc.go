// Package api has the handlers of etcd's gRPC services. services.go lists them.
//
// A call takes a slot, is decoded and admitted (method.go, streams.go), is validated by its handler and reaches the
// actors through the guard. A handler returns a response or a domain error, which rpcerr turns into a status. Checks
// that are stricter than etcd's happen here, before a proposal, and never at apply.
//
// Put and Range log nothing, start no timer and derive no context: raft's own sweep times requests out.
package api
