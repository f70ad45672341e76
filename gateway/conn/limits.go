package conn

import "time"

const (
	// SetupTimeout is how long a client may take for a step of connection setup, such as sending the HTTP/2 preface. The
	// wait for a plaintext connection's first byte has no timeout, and the wait for the first HTTP/2 request uses
	// firstRequestTimeout. SetupTimeout equals gRPC's default, and is long enough for six TCP retransmissions in a row. It
	// can be this long because stalled connections are closed when new ones need their space (see Budget).
	SetupTimeout = 2 * time.Minute
	// handshakeTimeout is a fallback for the handshake function's own timeout, which should expire first and log the
	// reason.
	handshakeTimeout = SetupTimeout + 5*time.Second
	// firstRequestTimeout is how long protocol detection waits for the first HTTP/2 request. gRPC clients may connect long
	// before their first call, and some give up if their SETTINGS are not acknowledged within 5 s.
	firstRequestTimeout = 3 * time.Second
	// handshakeGrace protects a connection from eviction (being closed to make space for a new one) during its TLS
	// handshake, and tlsGrace during each setup step before and after the handshake. These steps need round trips and CPU
	// time. Without the protection, new connections in a burst would evict all older ones before any had finished its
	// setup.
	handshakeGrace = 5 * time.Second
	tlsGrace       = time.Second
	// requestGrace protects a connection from eviction while its first request or its last response is in transit.
	requestGrace = 250 * time.Millisecond
	// refusalGrace is the remaining protection from eviction after a call was rejected: just enough to write the error.
	refusalGrace = 10 * time.Millisecond
	// detectReadBytes is the size of a read during protocol detection. It fits the HTTP/2 preface with any client's
	// SETTINGS, or the header of most HTTP/1.1 requests.
	detectReadBytes = 4 << 10
	// detectHeaderBytesMax limits the decoded header of the first HTTP/2 request. detectBytesMax limits all input that
	// protocol detection buffers: that header, a body up to the initial flow-control window of 64 KiB, and control frames.
	detectHeaderBytesMax = 64 << 10
	detectBytesMax       = 144 << 10
	// holdMax is how long a connection waits for PortConfig.Hold before it is closed. It equals gRPC's default connect
	// timeout.
	holdMax = 20 * time.Second
	// drainGrace is how long protocol detection may continue for pending connections once their port begins to drain.
	drainGrace = 100 * time.Millisecond
	// acceptPause is how long a port pauses before it tries again to accept, if no file descriptor is free or no
	// connection can be evicted.
	acceptPause = 10 * time.Millisecond
	// lingerMax and lingerBytesMax limit for how long, and how much, Conn.Linger discards the input of a client that has
	// not noticed the close yet.
	lingerMax      = 5 * time.Second
	lingerBytesMax = 4 << 20
	// If a connection has several long-lived streams, grpcConn.Write yields the processor to them before a write whose
	// size lies between yieldBytesMin and yieldBytesMax. Before a smaller write, grpc-go has already yielded. A larger
	// write is efficient as it is.
	yieldBytesMin = 1000
	yieldBytesMax = 16 << 10
	// pingAckDelay is how long a ping acknowledgement waits to be sent together with another write. It is longer than most
	// requests take, and far shorter than keepalive timeouts. joinedBytesMax is the largest write that is copied so that
	// it can be sent together with the acknowledgement.
	pingAckDelay   = 20 * time.Millisecond
	joinedBytesMax = 4 << 10
	// oneRecordBytes is a write size that always fits into one TLS record, even the smallest that crypto/tls uses.
	// batchBytesMax is the most plaintext that is encrypted for one write to the socket.
	oneRecordBytes = 1 << 10
	batchBytesMax  = 128 << 10
)
