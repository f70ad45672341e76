package demux

const (
	// FrameBytesMax is the largest frame that the servers may accept.
	FrameBytesMax = 16 << 10
	// WindowBytes is the receive window that both servers must configure for each stream. grpc-go must use it for the
	// connection too. net/http's connection window must be at least as large, because net/http enforces that window, and a
	// client may spend all its credit on net/http's streams.
	WindowBytes = 1 << 20

	// headerBytesMax limits the size of a client's header block, both encoded and decoded. headerFramesMax limits the
	// number of its frames. Both servers have much lower limits of their own.
	headerBytesMax  = 256 << 10
	headerFramesMax = 64
	// readBytes is how much is read from the client at a time, unless a server asks for another amount.
	readBytes = 32 << 10
	// spareBytesMax is the largest buffer that is kept for reuse.
	spareBytesMax = 512 << 10
	// creditBytes is the most HTTP/2 connection window that grpc-go or net/http is granted once both servers share a
	// connection. It therefore limits how much of that server's DATA can be held back here, waiting for the client's real
	// window. The credit is renewed as the DATA is sent, without a round trip to the client.
	creditBytes = 256 << 10
	// heldBytesMax limits the memory of the frames that are held back by flow control. Above it, a server that writes DATA
	// is blocked, which delays all its other frames too.
	//
	// creditBytes normally keeps the held frames far below this limit, with two main exceptions. A server may have been
	// granted a larger window while it had the connection to itself, which cannot be taken back. Or thousands of streams
	// are held, each of which counts as heldStreamBytes.
	heldBytesMax    = 4 << 20
	heldStreamBytes = 192
	// inboxBytes is how much input may be queued for a server before reading from the client pauses. While a server is
	// blocked until the client sends a WINDOW_UPDATE, reading must continue. In that case the connection is closed if the
	// queue exceeds inboxBytesMax.
	inboxBytes    = 256 << 10
	inboxBytesMax = 8 << 20
)
