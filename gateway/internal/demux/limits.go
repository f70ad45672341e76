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
	// creditBytes is the most connection window that a server is given after the split, and so the most DATA of it that
	// can be held. It is renewed as the DATA leaves, without a round trip.
	creditBytes = 256 << 10
	// heldBytesMax is the memory of held frames from which a server that writes DATA must wait, with all its other frames.
	// It takes a larger window from before the split, which cannot be withdrawn, or thousands of held streams, each of
	// which counts heldStreamBytes.
	heldBytesMax    = 4 << 20
	heldStreamBytes = 192
	// inboxBytes is how much input may wait for a server before reading pauses. Reading goes on while a server waits for
	// the client's WINDOW_UPDATE, and the connection is closed at inboxBytesMax.
	inboxBytes    = 256 << 10
	inboxBytesMax = 8 << 20
)
