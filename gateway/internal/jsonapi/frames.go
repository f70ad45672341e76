package jsonapi

import (
	"bufio"
	"encoding/binary"
	"io"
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

// controlBytesMax bounds the pongs that wait. Beyond it the older ones are dropped, as the RFC allows.
const controlBytesMax = 4 << 10

// frameWriter writes each message of a websocket as one frame, piece by piece.
//
// The websocket library makes a frame of each write, so it would need a large message in memory as a whole. Here it
// writes only the control frames. One that comes during a message follows that message. A pong does not wait for that,
// because the library would close the websocket of a slow reader after 5 s. A close frame does, because the library
// closes the connection next.
type frameWriter struct {
	http.ResponseWriter
	// to belongs to the message while there is one, and otherwise to the holder of mu.
	to *bufio.Writer

	mu      sync.Mutex
	message chan struct{} // is closed when the current message has ended; nil without one
	control []byte        // the frames that follow it
	closed  bool          // nothing may follow a close frame or half a message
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

// writeMessage sends what write produces, which has exactly that length. It holds no lock while it waits.
func (f *frameWriter) writeMessage(length int, write func(io.Writer) error) error {
	if err := f.begin(length); err != nil {
		return err
	}
	err := write(f.to)
	for {
		if err == nil {
			err = f.to.Flush()
		}
		control := f.takeControlOrEnd(err)
		if control == nil {
			return err
		}
		_, err = f.to.Write(control)
	}
}

func (f *frameWriter) begin(length int) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return net.ErrClosed
	}
	f.message = make(chan struct{})
	header := append(f.to.AvailableBuffer(), frameText)
	switch {
	case length < length16Bits:
		header = append(header, byte(length))
	case length <= math.MaxUint16:
		header = binary.BigEndian.AppendUint16(append(header, length16Bits), uint16(length))
	default:
		header = binary.BigEndian.AppendUint64(append(header, length64Bits), uint64(length))
	}
	_, _ = f.to.Write(header) // Flush reports an error
	return nil
}

// takeControlOrEnd returns the frames that wait. If there are none, or the message has failed, it ends the message.
func (f *frameWriter) takeControlOrEnd(failure error) []byte {
	f.mu.Lock()
	defer f.mu.Unlock()
	control := f.control
	f.control = nil
	if control != nil && failure == nil {
		return control
	}
	f.closed = f.closed || failure != nil
	close(f.message)
	f.message = nil
	return nil
}

// controlWriter is what the library writes to.
type controlWriter struct{ frames *frameWriter }

// Write takes one control frame.
func (w controlWriter) Write(frame []byte) (int, error) {
	message, err := w.frames.writeControl(frame)
	if message != nil && frame[0] == frameClose {
		<-message
	}
	return len(frame), err
}

// writeControl sends a frame, or queues it and returns the message that it follows.
func (f *frameWriter) writeControl(frame []byte) (message <-chan struct{}, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return nil, nil
	}
	f.closed = frame[0] == frameClose
	if f.message == nil {
		_, _ = f.to.Write(frame) // Flush reports an error
		return nil, f.to.Flush()
	}
	if len(f.control) >= controlBytesMax {
		f.control = nil
	}
	f.control = append(f.control, frame...)
	return f.message, nil
}
