package conn

import (
	"encoding/binary"
	"time"
)

const (
	// WindowBytes is the initial HTTP/2 connection window that a gRPC server must be configured with, for connections that
	// it does not share with the HTTP server (see package demux). The window grows from there up to windowBytesMax, which
	// is also the maximum of grpc-go's own window estimation.
	WindowBytes    = 64 << 10
	windowBytesMax = 16 << 20
	// windowPeriod is the time that a client should need at most to send one full window. It therefore limits how long a
	// request waits behind others on the same connection.
	windowPeriod = time.Second
	// If a connection has at least burstCallsMin open calls, its window grows to burstCallBytes for each call, which is
	// one frame of the largest size.
	burstCallsMin  = 128
	burstCallBytes = 16 << 10

	// The frame header and the size of a WINDOW_UPDATE for the connection (RFC 9113, section 6.9).
	windowUpdateHeader = "\x00\x00\x04\x08\x00\x00\x00\x00\x00"
	windowUpdateBytes  = frameHeaderBytes + 4
)

// window sizes the HTTP/2 flow-control window of a connection. It grows the window to the most that the client has sent
// in one windowPeriod, up to windowBytesMax. The window of a connection that gRPC shares with the HTTP server stays
// fixed.
//
// A client writes as much to its socket as the window allows. With a large window on a slow link, small requests would
// wait in the socket behind large ones, even behind canceled ones. With a small window, the data stays in the client's
// HTTP/2 layer, where the streams take turns.
//
// Headers, however, are not subject to flow control. A client that sends 20,000 puts at once would start all of these
// calls while their bodies wait, and each started call takes memory on the server. So a large number of open calls
// enlarges the window too.
//
// grpc-go sends a WINDOW_UPDATE as soon as data arrives, and does not enforce the connection window. So its updates
// show how much has arrived, and raising the increment in one update enlarges the window permanently. Unlike grpc-go's
// own estimation, this needs no pings.
type window struct {
	// fixed is true if the window must not grow, because demux relies on its configured size. Frame boundaries are still
	// tracked.
	fixed bool
	// session, if not nil, provides the number of open calls.
	session Session
	// grown is the number of bytes by which the window has grown beyond WindowBytes.
	grown int
	// received and elapsed are the bytes received and the time spent in the current period, up to the last WINDOW_UPDATE.
	received int
	elapsed  time.Duration
	last     time.Time
	// header holds the first headerBytes bytes of a frame header that is split across writes. payload is the number of
	// payload bytes of the current frame that have not been written yet.
	header               [frameHeaderBytes]byte
	headerBytes, payload int
}

// raise tracks the frames in p, which the server is about to write, and raises the increments of the connection's
// WINDOW_UPDATE frames in place. It leaves an update unchanged if it is split across two writes.
func (w *window) raise(p []byte, now func() time.Time) {
	for len(p) > w.payload {
		p, w.payload = p[w.payload:], 0
		if !w.fixed && w.headerBytes == 0 && len(p) >= windowUpdateBytes &&
			string(p[:frameHeaderBytes]) == windowUpdateHeader {
			increment := int(binary.BigEndian.Uint32(p[frameHeaderBytes:]))
			binary.BigEndian.PutUint32(p[frameHeaderBytes:], uint32(increment+w.grow(increment, now())))
		}
		n := copy(w.header[w.headerBytes:], p)
		p, w.headerBytes = p[n:], w.headerBytes+n
		if w.headerBytes == frameHeaderBytes {
			w.headerBytes, w.payload = 0, int(binary.BigEndian.Uint32(w.header[:])>>8)
		}
	}
	w.payload -= len(p)
}

// grow counts bytes that have arrived, and returns by how much the window grows.
func (w *window) grow(bytes int, now time.Time) int {
	// A pause counts as half a period at most, so that the window also grows when a round trip is longer than a period.
	w.elapsed, w.last = w.elapsed+min(now.Sub(w.last), windowPeriod/2), now
	if w.elapsed > windowPeriod {
		w.elapsed, w.received = 0, 0
	}
	w.received = min(w.received+bytes, windowBytesMax)
	more := max(0, max(w.received, w.forBurst())-WindowBytes-w.grown)
	w.grown += more
	return more
}

// forBurst returns the window size that the connection's open calls need. Long-lived streams are not counted, because
// they sent their requests long ago.
func (w *window) forBurst() int {
	if w.session == nil {
		return 0
	}
	calls := w.session.Calls() - w.session.Streams()
	if calls < burstCallsMin {
		return 0
	}
	return int(min(calls*burstCallBytes, windowBytesMax))
}
