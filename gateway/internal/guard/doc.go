// Package guard is the only way from a client's request to raft, the store, watches and leases. It checks permission
// and writes the audit log, and passes what it permits to package intake. Handlers get a Guard and never the actors'
// clients.
//
// It is not an interceptor, because Lock and Election call other handlers directly.
package guard
