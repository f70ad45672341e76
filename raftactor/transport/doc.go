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
// and raft/peer/ID for the rest. Heartbeats and votes therefore do not wait for appends on a slow link, except while
// only the message stream is open, which then carries the appends too. They also use the mailbox's priority lane,
// Control, where forwarded proposals cannot displace them. Each actor encodes its messages and writes them to the
// connection itself, so a slow peer blocks only its own actors. A message that does not fit in the mailbox, or cannot
// be written, is dropped and reported to raft.
//
// The receiver of a stream dials it. So a member that its peers cannot dial has no stream on which to send, and uses
// the pipeline. Pipeline requests overlap, but appends are written in order. Messages that wait for the pipeline are
// condensed: stale heartbeats and responses are dropped, and entries are joined into fewer messages.
//
// No message is sent twice, because a repeated proposal would be applied twice. A proposal of which no byte was written
// goes back to raft through ReportUndelivered.
//
// Snapshots bypass the mailbox. Each snapshot has its own goroutine and connection, and a peer is sent only one
// snapshot at a time.
//
// # Receiving
//
// For each peer, two goroutines dial the peer's streams and call Raft.Receive. Host names are resolved at each dial,
// and a failure selects the peer's next URL. A peer counts as reachable while one of these streams is open or the last
// pipeline request succeeded. A stream that delivers nothing for the read timeout is replaced, but is still read for
// two more timeouts.
//
// A sender that has our cluster ID but is not in our membership becomes a remote: a peer to which messages are sent by
// pipeline, at the URLs in its request. This lets a member with an old log catch up from a leader that it does not
// list yet.
//
// # TLS
//
// The caller owns certificates and checks: ServeTLS takes a Handshaker, and DialConfig a Connector. The protocol stays
// HTTP/1.1. A failed handshake counts as a failed dial, so its proposal goes back to raft.
//
// # Routes
//
// A host's proxy variables or addresses must not cut its member off, so a failed connection is tried by another route:
//
//   - An https peer is dialed through HTTPS_PROXY first, and directly if that fails (proxyDialer).
//   - An http peer is dialed directly first, and through HTTP_PROXY if that fails (httpRouter).
//   - A direct connection comes from the source address that the kernel picks, and from the advertised address if that
//     fails (directDialer).
//
// NO_PROXY applies to both proxies.
//
// # Removal
//
// A response with status 403 or 410 makes the requesting member shut down, so only the IDs in Membership.Removed get
// these statuses. This member acts on them only if the response carries its own cluster ID. Messages that are already
// queued for a removed member get one second to be sent.
package transport
