// Package peerapi is the HTTP API of the peer port apart from raft messages: the member list, versions, hashes, and
// the calls that followers forward to the leader. It has a handler and a client, and both work with an etcd member on
// the other side. The routes under /troupe/ exist only in troupe. They serve a learner's role, a member's status and
// load, the times of revisions, the comparison of data, and the renewal of many leases at once.
//
// etcd members draw strong conclusions from some responses, so the handler follows three rules:
//   - It never responds with 403 or 410, which on the peer port mean that the caller was removed from the cluster.
//   - On the lease paths, it responds with 404 only if the lease does not exist. etcd tells its client so and does
//     not retry.
//   - Time-to-live and hash responses always have a header, because etcd panics without one.
package peerapi
