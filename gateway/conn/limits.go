package conn

import "time"

const (
	// SetupTimeout is how long a client may take for each step before its first request. It is gRPC's default, and
	// outlasts six retransmissions in a row. Eviction, not this timeout, keeps stalled clients from shutting others out.
	SetupTimeout = 2 * time.Minute
	// handshakeTimeout backs up the handshake function's own time limit, which should expire first and log the reason.
	handshakeTimeout = SetupTimeout + 5*time.Second
	// firstRequestTimeout is how long detection waits for the first HTTP/2 request. gRPC clients connect in advance,
	// and expect their SETTINGS acknowledged within 5 s or more.
	firstRequestTimeout = 3 * time.Second
	// handshakeGrace protects a TLS handshake from eviction, and tlsGrace each step before and after it. They take
	// round trips and CPU time, so in a burst new connections would otherwise evict all older ones before they finish.
	handshakeGrace = 5 * time.Second
	tlsGrace       = time.Second
	// requestGrace protects a connection while its first request or its last response is on the way.
	requestGrace = 250 * time.Millisecond
	// refusalGrace is what is left of that after a refusal: the time to write it.
	refusalGrace = 10 * time.Millisecond
	// detectReadBytes holds the HTTP/2 preface with any client's SETTINGS, or the header of most HTTP/1.1 requests.
	detectReadBytes = 4 << 10
	// detectHeaderBytesMax bounds the decoded header of the first HTTP/2 request. detectBytesMax bounds all that is
	// buffered with it: the header, a body up to the initial flow-control window of 64 KiB, and control frames.
	detectHeaderBytesMax = 64 << 10
	detectBytesMax       = 144 << 10
	// holdMax is how long a connection waits for PortConfig.Hold before it is closed: gRPC's default connect timeout.
	holdMax = 20 * time.Second
	// drainGrace is how long pending connections have left to show their protocol once their port drains.
	drainGrace = 100 * time.Millisecond
	// acceptPause is how long accepting pauses when there is no file descriptor or no connection to evict.
	acceptPause = 10 * time.Millisecond
	// lingerMax is how long a client that is still sending has to notice a close, and lingerBytesMax what it may send.
	lingerMax      = 5 * time.Second
	lingerBytesMax = 4 << 20
	// yieldBytesMin is the size from which gRPC writes without yielding first; from yieldBytesMax a write is large enough.
	yieldBytesMin = 1000
	yieldBytesMax = 16 << 10
	// pingAckDelay is how long a ping acknowledgement waits for another write: longer than most requests take, and far
	// shorter than keepalive timeouts. joinedBytesMax is the largest write that is copied to be sent with it.
	pingAckDelay   = 20 * time.Millisecond
	joinedBytesMax = 4 << 10
	// oneRecordBytes fit the smallest record that crypto/tls writes. batchBytesMax is the most plaintext that is
	// encrypted for one socket write.
	oneRecordBytes = 1 << 10
	batchBytesMax  = 128 << 10
)
