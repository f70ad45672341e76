package gateway

import "time"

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
	// placeLeaseTTL is the time to live of the lease that a client gets for a lock or an election if it brings none;
	// etcd's. Nobody renews it.
	placeLeaseTTL = 60 * time.Second
	// budgetBytesDefault is the memory for the requests and responses of all clients. Its shares are reached only under
	// overload, and seldom together.
	budgetBytesDefault = 1 << 30
	// headerListBytesMax bounds the metadata of one call; tokens are the largest and have a few KiB. grpc-go's default is
	// 16 MiB, which every stream of a connection could hold.
	headerListBytesMax = 64 << 10
	// readyWaitersMax bounds the requests that wait for the member to become ready; more are refused. etcd leaves them in
	// the kernel's backlog, which is of this order.
	readyWaitersMax = 4096
	// stopGrace is how long a stop waits, when no admitted request is left, for answers on their way and for streams and
	// connections to end by themselves: some round trips of a wide network, and little of what an orchestrator gives.
	stopGrace = 300 * time.Millisecond
	// handshakeTimeout is how long a gRPC connection may take from its preface to its first settings frame.
	handshakeTimeout = 10 * time.Second
	// httpHeaderTimeout and httpIdleTimeout bound an HTTP/1.1 connection that sends slowly or nothing.
	httpHeaderTimeout = 10 * time.Second
	httpIdleTimeout   = 2 * time.Minute
	// httpHeaderBytesMax bounds the header of an HTTP/1.1 request; health probes and scrapers send a few hundred bytes.
	httpHeaderBytesMax = 64 << 10
	// answerWriteMax is how long a client may take to read an answer over HTTP/1.1 that is no stream, with a second more
	// for each answerRateMin bytes that it has taken: 1 Mbit/s, as for what it sends (jsonBodyTimeout). streamWriteMax is
	// how long a client of a stream may take nothing of what waits for it: long enough to be stopped in a debugger for a
	// moment, and not for good.
	answerWriteMax = 40 * time.Second
	answerRateMin  = 128 << 10
	streamWriteMax = 2 * time.Minute
	// http2StreamsMax bounds the requests on one HTTP/2 connection that is not gRPC.
	http2StreamsMax = 250
	// http2WindowBytes bounds the unread request bodies of such a connection, and http2FrameBytesMax its read buffer.
	http2WindowBytes   = 256 << 10
	http2FrameBytesMax = 16 << 10
	// clientVersionsMax bounds the values of the label client_api_version, which clients choose.
	clientVersionsMax = 64
	// clientVersionBytesMax bounds one such value.
	clientVersionBytesMax = 64
	// crowdedCalls is how many unary calls at once are more than a few processors should work on (Config.Crowded).
	crowdedCalls = 16
	// connectionBufferBytes is the read and the write buffer of a gRPC connection: larger ones mean fewer system calls
	// when many small answers leave together (measured: reference figures of the project, a quarter less CPU per call).
	connectionBufferBytes = 128 << 10
	// rangeStreamKeysFirst is how many keys the first message of a streamed range has; etcd's.
	rangeStreamKeysFirst = 10
	// windowBytes is the flow-control window of a stream and of a connection: what a client may send before the handler
	// reads. It holds most requests whole. It is fixed, because grpc-go otherwise measures the connection with a ping for
	// nearly every small request, which costs the server a read, a write and two wake-ups each; and because a window that
	// grows to 16 MiB per connection is a bound that clients choose.
	windowBytes = 1 << 20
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
	// slowLinesPerSecondMax bounds the log lines about slow requests; when everything is slow, more would not help.
	slowLinesPerSecondMax = 10
	// panicLinesPerSecondMax bounds the log lines, with stack, about handlers that panicked: a client that has found a
	// way to make one panic can do so as fast as it likes. The metric counts them all.
	panicLinesPerSecondMax = 1
	// acceptLinesPerSecondMax bounds the lines about connections that could not be accepted.
	acceptLinesPerSecondMax = 1
	// loggedKeyBytesMax cuts keys in log lines, loggedOpsMax the compares and operations of a transaction, and
	// loggedTxnDepthMax the transactions in it: a line stays below 64 KiB whatever a client sends.
	loggedKeyBytesMax = 128
	loggedOpsMax      = 5
	loggedTxnDepthMax = 1
	// transferWait is the shortest wait of a call that requires a leader: a transfer takes a round trip and two syncs.
	transferWait = 200 * time.Millisecond
	// leaderPoll is how often raft's status is read while waiting for a leader.
	leaderPoll = 10 * time.Millisecond
	// alarmListWait is how long listing the alarms waits for a linearizable read before it answers from local state.
	alarmListWait = 500 * time.Millisecond
	// electionTimeoutDefault is etcd's.
	electionTimeoutDefault = time.Second
)
