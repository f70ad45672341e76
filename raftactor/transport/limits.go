package transport

import (
	"time"

	"troupe/actors"
)

const (
	dialTimeoutDefault = 2 * time.Second
	// handshakeTimeout limits the TLS handshake that follows a dial. It is etcd's value.
	handshakeTimeout = 10 * time.Second
	// hedgeInterval is how often a further handshake begins beside one that hangs.
	hedgeInterval = time.Second
	// ioTimeoutDefault is also the shortest read timeout that an etcd peer can have.
	ioTimeoutDefault = 5 * time.Second
	// redialInterval is the pause after a failed stream or pipeline request.
	redialInterval = 100 * time.Millisecond
	// flushTimeout is how long queued messages may take to leave after a removal or Stop.
	flushTimeout = time.Second
	// pipelineIdleTimeout is below the 5 s after which etcd closes an idle connection: a message is not sent again.
	pipelineIdleTimeout = 3 * time.Second
	// clientIdleTimeout is as long as etcd keeps a connection. Renewals of a 10 s lease then share one, and need neither
	// a handshake nor name resolution.
	clientIdleTimeout = 5 * time.Second
	// serverIdleTimeout lets troupe close first. etcd never does, and must not keep a connection for so long that a
	// middlebox has dropped it.
	serverIdleTimeout = 8 * time.Second
	// requestTimeoutFactor extends the read timeout for a whole request with its TLS handshake. etcd limits each read.
	requestTimeoutFactor = 3
	// responseTimeout bounds a response other than a stream. Hashing or checking a large database takes minutes.
	responseTimeout = 10 * time.Minute
	// lingerFactor is for how many read timeouts a silent stream is read. Callers have given up by then.
	lingerFactor = 3
	// snapshotTimeoutFactor extends the read and write timeouts of a snapshot, where either side may wait for its disk.
	snapshotTimeoutFactor = 4
	probeInterval         = 4 * time.Second
	clockDifferenceMax    = time.Second
	// logInterval is the period in which a repeated log line is written once, or a few times if it reports a change.
	logInterval = 30 * time.Second

	// pipelineSendsMax bounds the pipeline requests of each of a peer's two actors. etcd makes four in all.
	pipelineSendsMax = 16
	// pipelinePause follows a turn's pipeline requests, once for each that runs. It spreads them over the round trip.
	pipelinePause = 2 * time.Millisecond
	// slowLinkBytesPerSecond is the lowest rate at which a pipeline request is expected to arrive.
	slowLinkBytesPerSecond = 16 << 10

	remotesMax          = 16
	remoteURLsMax       = 16
	connectionsMax      = 16384 // not counting streams; an etcd follower needs one for each renewal that it forwards
	idleConnectionsMax  = 1024  // per host; a follower forwards this many lease calls at a time
	pipelineReceivesMax = 64    // bodies that are being read
	snapshotReceivesMax = 2     // a new leader need not wait for its predecessor's transfer to time out
	headerBytesMax      = 32 << 10
	replyBytesMax       = 1 << 10
	// writeBytesMax is how much must be written within one write timeout: 0.1 Mbit/s at the default.
	writeBytesMax = 64 << 10
	// idleBufferBytesMax is the largest encoding buffer that a stream keeps past a link heartbeat.
	idleBufferBytesMax = 256 << 10
)

// mailbox is the policy of the peer actors. The Normal lane holds a leader's 16 MiB of appends in flight or a
// follower's 64 MiB of forwarded proposals, with their overhead.
var mailbox = actors.Lanes(
	actors.Batch[outgoing](actors.Bound{Messages: 4096, Bytes: 4 << 20}, actors.Bound{Messages: 512, Bytes: 256 << 10}),
	actors.Batch[outgoing](actors.Bound{Messages: 16384, Bytes: 96 << 20}, actors.Bound{Messages: 512, Bytes: 256 << 10}),
)
