package gateway

import (
	"time"

	"troupe/gateway/internal/demux"
)

// Limits that operators set have their default here; those without a flag are constants.
const (
	// requestBytesDefault is etcd's --max-request-bytes: 1.5 MiB.
	requestBytesDefault = 1536 * 1024
	// grpcOverheadBytes is what a gRPC message may exceed max-request-bytes by, so that a request that is too large is
	// answered by the check of the raft entry, with etcd's text, as long as it is near the limit.
	grpcOverheadBytes = 512 * 1024
	// txnOpsDefault is etcd's --max-txn-ops.
	txnOpsDefault = 128
	// quotaBytesDefault is etcd's quota when the flag is 0: 2 GiB.
	quotaBytesDefault = 2 << 30
	// answerBytesDefault and clientBytesDefault add up to the memory for clients, where nothing measures it.
	answerBytesDefault = 1 << 30
	clientBytesDefault = 4 << 30
	// headerListBytesMax bounds the metadata of one call; tokens are the largest and have a few KiB. grpc-go's default is
	// 16 MiB, which every stream of a connection could hold.
	headerListBytesMax = 64 << 10
	// stopGrace is how long a stop waits, when no admitted request is left, for answers on their way and for streams and
	// connections to end by themselves: some round trips of a wide network, and little of what an orchestrator gives.
	stopGrace = 300 * time.Millisecond
	// handshakeTimeout is how long a gRPC connection may take from its preface to its first settings frame.
	handshakeTimeout = 10 * time.Second
	// connectionBufferBytes is the read and the write buffer of a gRPC connection, as in etcd. Each busy or blocked
	// connection holds them, so larger ones would make up most of a small member's heap.
	connectionBufferBytes = 32 << 10
	// windowBytes is the flow-control window of a stream and of a shared connection: what a client may send before the
	// handler reads. It holds most requests whole. It is fixed, because grpc-go otherwise measures the connection with a
	// ping for nearly every small request, which costs the server a read, a write and two wake-ups each; and because a
	// window that grows to 16 MiB per stream is a bound that clients choose.
	windowBytes = demux.WindowBytes
	// streamWorkers is the number of goroutines that grpc-go keeps for handlers; more calls get goroutines of their own,
	// whose stacks grow once in each: a fifteenth of the CPU of a put. A worker that rests takes 8 KiB.
	streamWorkers = 128
	// keepaliveMinTimeDefault is etcd's --grpc-keepalive-min-time: clients that ping more often are sent away.
	keepaliveMinTimeDefault = 5 * time.Second
	// keepaliveIntervalDefault and keepaliveTimeoutDefault are etcd's --grpc-keepalive-interval and -timeout.
	keepaliveIntervalDefault = 2 * time.Hour
	keepaliveTimeoutDefault  = 20 * time.Second
	// slowRequestDefault is etcd's --warning-unary-request-duration.
	slowRequestDefault = 300 * time.Millisecond
	// electionTimeoutDefault is etcd's.
	electionTimeoutDefault = time.Second
	// requestTimeoutBase and two election timeouts are etcd's request timeout.
	requestTimeoutBase = 5 * time.Second
)
