package jsonapi

import (
	"bufio"
	"encoding/binary"
	"math"
	"net"
	"net/http"
	"sync"
)

// The first byte of a frame that is a whole message, and the lengths that announce a longer one (RFC 6455, 5.2).
const (
	frameText, frameClose      = 0x81, 0x88
	length16Bits, length64Bits = 126, 127
)

// frameWriter writes each message of a websocket as one frame, piece by piece.
//
// The websocket library makes a frame of each write, so it would need a large message in memory as a whole. Here it
// writes only the control frames. One that comes during a message follows that message, and does not wait for it: the
// library would close the websocket of a slow reader whose pong takes 5 s.
type frameWriter struct {
	http.ResponseWriter
	// to belongs to the message while busy is set, and otherwise to the holder of mu.
	to *bufio.Writer

	mu      sync.Mutex
	busy    bool
	control []byte // the frame that follows the message; only the last ping needs its pong
	closed  bool   // nothing may follow a close frame
}

// Hijack implements http.Hijacker, for the library.
func (f *frameWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	socket, buffers, err := http.NewResponseController(f.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	f.to = buffers.Writer
	const controlFrameBytesMax = 2 + 125 // so that each arrives in one write
	return socket, bufio.NewReadWriter(buffers.Reader, bufio.NewWriterSize(controlWriter{f}, controlFrameBytesMax)), nil
}

// begin starts a message. The caller writes exactly so many bytes to f.to, and calls end.
func (f *frameWriter) begin(length int) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return net.ErrClosed
	}
	f.busy = true
	header := append(f.to.AvailableBuffer(), frameText)
	switch {
	case length < length16Bits:
		header = append(header, byte(length))
	case length <= math.MaxUint16:
		header = binary.BigEndian.AppendUint16(append(header, length16Bits), uint16(length))
	default:
		header = binary.BigEndian.AppendUint64(append(header, length64Bits), uint64(length))
	}
	_, err := f.to.Write(header)
	return err
}

// end completes a message. It holds no lock while it waits for the client.
func (f *frameWriter) end() error {
	for {
		if err := f.to.Flush(); err != nil {
			return err
		}
		f.mu.Lock()
		control := f.control
		f.control = nil
		f.busy = control != nil
		f.mu.Unlock()
		if control == nil {
			return nil
		}
		_, _ = f.to.Write(control) // Flush reports an error
	}
}

// controlWriter is what the library writes to.
type controlWriter struct{ frames *frameWriter }

// Write takes one control frame.
func (w controlWriter) Write(frame []byte) (int, error) {
	f := w.frames
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return len(frame), nil
	}
	f.closed = frame[0] == frameClose
	if f.busy {
		f.control = append(f.control[:0], frame...)
		return len(frame), nil
	}
	_, _ = f.to.Write(frame) // Flush reports an error
	return len(frame), f.to.Flush()
}
