package transport

import (
	"time"

	"troupe/actors"
)

const (
	dialTimeoutDefault = 2 * time.Second
	// handshakeTimeout limits the TLS handshake that follows a dial. It is etcd's value.
	handshakeTimeout = 10 * time.Second
	// hedgeInterval is how often another connection attempt begins while the first attempt hangs.
	hedgeInterval = time.Second
	// ioTimeoutDefault is also the shortest read timeout that an etcd peer can have.
	ioTimeoutDefault = 5 * time.Second
	// redialInterval is the pause after a failed stream or pipeline request.
	redialInterval = 100 * time.Millisecond
	// flushTimeout is how long queued messages may take to leave after a removal or Stop.
	flushTimeout = time.Second
	// pipelineIdleTimeout is shorter than the 5 s after which etcd closes an idle connection. A message that is written
	// to a closing connection would be lost, because messages are never sent again.
	pipelineIdleTimeout = 3 * time.Second
	// clientIdleTimeout equals the time for which etcd keeps an idle connection. The renewals of a lease with a TTL of
	// 10 s then share one connection, and need neither a handshake nor name resolution.
	clientIdleTimeout = 5 * time.Second
	// serverIdleTimeout is longer than pipelineIdleTimeout and clientIdleTimeout, so that a troupe client closes an idle
	// connection before the server does. An etcd client never closes an idle connection, so the server must close it
	// before a middlebox drops it.
	serverIdleTimeout = 8 * time.Second
	// requestTimeoutFactor multiplies the read timeout to get the limit for a whole incoming request, including its TLS
	// handshake. etcd applies the read timeout to each single read.
	requestTimeoutFactor = 3
	// responseTimeout bounds a response other than a stream. Hashing or checking a large database takes minutes.
	responseTimeout = 10 * time.Minute
	// lingerFactor is for how many read timeouts an inactive stream is still read. The callers of any proposals in it
	// have given up by then.
	lingerFactor = 3
	// snapshotTimeoutFactor extends the read and write timeouts of a snapshot, where either side may wait for its disk.
	snapshotTimeoutFactor = 4
	probeInterval         = 4 * time.Second
	clockDifferenceMax    = time.Second
	// logInterval is the period of the rate limit for log lines. Within it, a repeated line is written once, or a few
	// times if the line reports a change of state.
	logInterval = 30 * time.Second

	// pipelineSendsMax bounds the concurrent pipeline requests of each of a peer's two actors. etcd allows four per
	// peer.
	pipelineSendsMax = 16
	// pipelinePause is the pause after an actor's batch of pipeline requests, for each request that is still running. It
	// spreads the requests over the round-trip time.
	pipelinePause = 2 * time.Millisecond
	// slowLinkBytesPerSecond is the lowest rate at which a pipeline request is expected to arrive.
	slowLinkBytesPerSecond = 16 << 10

	remotesMax          = 16
	remoteURLsMax       = 16
	connectionsMax      = 16384 // not counting streams; an etcd follower needs one for each renewal that it forwards
	idleConnectionsMax  = 1024  // per host; a follower forwards this many lease calls at a time
	pipelineReceivesMax = 64    // request bodies that are being read at one time
	snapshotReceivesMax = 2     // a new leader need not wait for its predecessor's transfer to time out
	headerBytesMax      = 32 << 10
	replyBytesMax       = 1 << 10
	// writeBytesMax is how many bytes must be written within one write timeout. That is 0.1 Mbit/s at the default
	// timeout.
	writeBytesMax = 64 << 10
	// idleBufferBytesMax is the largest encoding buffer that a stream keeps when it sends a link heartbeat with nothing
	// else.
	idleBufferBytesMax = 256 << 10
)

// mailbox sets the queue limits of the actors that send to peers. The first lane, Control, is for everything but
// appends and proposals. The second lane, Normal, has space for a leader's 16 MiB of appends in flight or a follower's
// 64 MiB of forwarded proposals, with their overhead.
var mailbox = actors.Lanes(
	actors.Batch[outgoing](actors.Bound{Messages: 4096, Bytes: 4 << 20}, actors.Bound{Messages: 512, Bytes: 256 << 10}),
	actors.Batch[outgoing](actors.Bound{Messages: 16384, Bytes: 96 << 20}, actors.Bound{Messages: 512, Bytes: 256 << 10}),
)
