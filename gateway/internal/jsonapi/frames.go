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

// Constants of the websocket frame header (RFC 6455, section 5.2). frameText and frameClose are the first byte of an
// unfragmented text frame and of a close frame. A length byte of length16Bits or length64Bits means that a longer
// length field follows.
const (
	frameText, frameClose      = 0x81, 0x88
	length16Bits, length64Bits = 126, 127
)

// controlBytesMax limits the pong frames that are queued behind a message. Beyond this size the older pongs are
// dropped, as RFC 6455 allows.
const controlBytesMax = 4 << 10

// frameWriter sends each websocket message as a single frame, in several writes.
//
// The websocket library turns each write into a frame of its own, so a large message would have to be in memory as a
// whole. Therefore frameWriter writes the data frames itself, and the library writes only control frames.
//
// A control frame that the library writes during a message is queued, and sent after that message. For a pong, the
// library's write returns at once, because the library closes the websocket if the write takes 5 s, as it may with a
// slow reader. For a close frame, the write blocks until the frame has been sent, because the library closes the
// connection next.
type frameWriter struct {
	http.ResponseWriter
	// to writes to the connection. During a message, only writeMessage may use it. At other times, mu guards it.
	to *bufio.Writer

	mu      sync.Mutex
	message chan struct{} // closed when the current message ends; nil between messages
	control []byte        // control frames to send after the current message
	closed  bool          // set after a close frame or a failed message, which nothing may follow
}

// Hijack implements http.Hijacker. It gives the websocket library a writer that leads to controlWriter.
func (f *frameWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	socket, buffers, err := http.NewResponseController(f.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	f.to = buffers.Writer
	const controlFrameBytesMax = 2 + 125 // so that each control frame reaches controlWriter in one Write
	return socket, bufio.NewReadWriter(buffers.Reader, bufio.NewWriterSize(controlWriter{f}, controlFrameBytesMax)), nil
}

// writeMessage sends one message, whose content write must produce with exactly length bytes. It does not hold mu while
// it waits for the client.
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

// takeControlOrEnd returns the queued control frames. If there are none, or if failure is not nil, it ends the current
// message and returns nil.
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

// controlWriter receives the control frames that the websocket library writes.
type controlWriter struct{ frames *frameWriter }

// Write sends or queues one complete control frame.
func (w controlWriter) Write(frame []byte) (int, error) {
	message, err := w.frames.writeControl(frame)
	if message != nil && frame[0] == frameClose {
		<-message
	}
	return len(frame), err
}

// writeControl sends a control frame. During a message it queues the frame instead, and returns the channel that is
// closed when that message ends.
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
