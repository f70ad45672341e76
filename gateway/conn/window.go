package conn

import (
	"encoding/binary"
	"time"
)

const (
	// WindowBytes is the connection window that a gRPC server must be given for connections that bypass demux. It grows
	// from there to windowBytesMax, the most that grpc-go's own estimation reaches.
	WindowBytes    = 64 << 10
	windowBytesMax = 16 << 20
	// windowPeriod is how long a client may need to send one window, and so how long a request waits behind others.
	windowPeriod = time.Second
	// From burstCallsMin open calls on, the window holds a frame of the largest size for each.
	burstCallsMin  = 128
	burstCallBytes = 16 << 10

	// The frame header and the size of a WINDOW_UPDATE for the connection (RFC 9113, section 6.9).
	windowUpdateHeader = "\x00\x00\x04\x08\x00\x00\x00\x00\x00"
	windowUpdateBytes  = frameHeaderBytes + 4
)

// window grows a connection's flow-control window to the most that the client has sent in one windowPeriod.
//
// A client writes all that the window allows to its socket. On a slow link, small requests then wait behind large ones,
// even behind canceled ones. Without window they stay in the client's HTTP/2 layer, where streams take turns.
//
// But headers need no window. A client that sends 20,000 puts at once would begin them all while their bodies wait, and
// each call that has begun takes memory. So many open calls enlarge the window too.
//
// grpc-go renews the window on receipt and does not enforce it. So its updates tell how much has arrived, and raising
// one enlarges the window for good. Unlike its own estimation, this needs no pings.
type window struct {
	// fixed says that frames are only followed, because demux needs the window that it knows.
	fixed bool
	// session, if set, knows the open calls.
	session Session
	// grown is what has been added to WindowBytes.
	grown int
	// received and elapsed count the bytes and the time of the current period, up to the last update.
	received int
	elapsed  time.Duration
	last     time.Time
	// header holds the first headerBytes of a frame header that a write has split. payload is what is left of a frame.
	header               [frameHeaderBytes]byte
	headerBytes, payload int
}

// raise follows the frames that the server writes, and changes its window updates in place. It skips one that is split.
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

// forBurst returns the window that the open calls need. Lasting streams have long sent their requests.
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
