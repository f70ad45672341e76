// Package peerapi is the HTTP API of the peer port apart from raft messages: the member list, versions, hashes, and the
// calls that followers forward to the leader. It has a handler and a client, and either works with an etcd member on
// the other side. Three routes exist only in troupe: a learner's role, a member's status, and renewing many leases.
//
// etcd members draw strong conclusions from some responses, so the handler follows three rules:
//
//   - It never answers 403 or 410, which on the peer port mean that the caller was removed from the cluster.
//   - On the lease paths, 404 means only that the lease does not exist. etcd tells its client so and does not retry.
//   - Time-to-live and hash responses always have a header, because etcd panics without one.
package peerapi
