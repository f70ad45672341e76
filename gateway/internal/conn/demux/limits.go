package demux

const (
	// FrameBytesMax is the largest frame that the servers may accept.
	FrameBytesMax = 16 << 10
	// WindowBytes is the receive window that both servers must give a stream, and grpc-go the connection. net/http's
	// connection window must be no smaller: it enforces the limit, and a client may spend all its credit there.
	WindowBytes = 1 << 20

	// headerBytesMax bounds a client's header block, encoded and decoded, and headerFramesMax its frames. Both servers
	// refuse much smaller ones themselves.
	headerBytesMax  = 256 << 10
	headerFramesMax = 64
	// readBytes is how much is read from the client at a time, unless a server asks for another amount.
	readBytes = 32 << 10
	// spareBytesMax is the largest buffer that is kept for reuse.
	spareBytesMax = 512 << 10
	// inboxBytes is how much input may wait for a server before reading pauses. Reading goes on while a server waits for
	// the client's WINDOW_UPDATE, and the connection is closed at inboxBytesMax.
	inboxBytes    = 256 << 10
	inboxBytesMax = 8 << 20
)
