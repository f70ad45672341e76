// Package transport carries raft messages between members. It speaks etcd's peer protocol over HTTP/1.1, so one cluster
// can have both troupe and etcd members.
//
//	GET  /raft/stream/msgapp/ID   member ID receives appends in an endless response
//	GET  /raft/stream/message/ID  member ID receives all other messages in the same way
//	POST /raft                    the pipeline: one message per request, used while no stream is open
//	POST /raft/snapshot           a MsgSnap followed by the database
//	GET  /raft/probing            measures round-trip time and clock difference
//
// # Sending
//
// Each peer has an actor for each of its streams, whose mailbox is the only queue: raft/peer/ID/appends for appends,
// and raft/peer/ID for the rest. Heartbeats and votes therefore never wait for appends on a slow link, and they take
// the Control lane, where forwarded proposals cannot displace them. A turn encodes its batch and writes it to the
// connection itself, so a slow peer blocks only its own actors. A message that does not fit in the mailbox, or cannot
// be written, is dropped and reported to raft.
//
// A member that its peers cannot dial has no stream to them. Its pipeline requests overlap, appends leave in order, and
// what waits meanwhile is condensed: stale heartbeats and responses are dropped, and entries are joined.
//
// No message is sent twice, because a repeated proposal would be applied twice. A proposal of which no byte was written
// goes back to raft through ReportUndelivered.
//
// Snapshots bypass the mailbox. Each has its own goroutine and connection, one at a time per peer.
//
// # Receiving
//
// Two goroutines per member dial its streams and call Raft.Receive. Host names are resolved at each dial, and a failure
// selects the member's next URL. A peer counts as reached while one of these streams is open or the last pipeline
// request succeeded. A stream that is silent for the read timeout is replaced, but read for two more.
//
// A sender that is in our cluster but not in our membership becomes a remote: a peer that is answered by pipeline at
// the URLs in its request. This lets a member with an old log catch up from a leader it has never heard of.
//
// # TLS
//
// The caller owns certificates and checks: ServeTLS takes a Handshaker, and DialConfig a Connector. The protocol stays
// HTTP/1.1. A failed handshake counts as a failed dial, so its proposal goes back to raft.
//
// # Routes
//
// A host's environment must not cut its member off, so a connection that fails is tried by another route. An https peer
// is dialed through HTTPS_PROXY first, and directly if that fails (proxyDialer). An http peer is dialed directly first,
// and through HTTP_PROXY if that fails (httpRouter). NO_PROXY applies to both. A direct connection comes from the
// address that the kernel picks, and from the advertised address if that fails (directDialer).
//
// # Removal
//
// Status 403 or 410 makes the caller shut down, so only ids in Membership.Removed get them. They are believed only in
// a response that carries our cluster ID. Messages already queued for a removed member have one second to leave.
package transport
