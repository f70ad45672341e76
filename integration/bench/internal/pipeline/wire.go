package pipeline

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

const (
	bufferBytes   = 128 << 10
	receiveWindow = 1 << 30
	// HTTP/2 starts a connection with these.
	initialWindow, headerTableBytes = 65535, 4096
)

// wire is the client's side of an HTTP/2 connection, without the state of its streams.
type wire struct {
	net.Conn
	scheme string
	in     *bufio.Reader
	out    *bufio.Writer
	frames *http2.Framer

	block   bytes.Buffer
	encoder *hpack.Encoder
	decoder *hpack.Decoder
	// status and message are those of the last header block.
	status, message string

	nextStream uint32
	// window is what may still be sent, and received what has arrived since the last window update.
	window, received int
}

// dialWire connects, with TLS unless secure is nil.
func dialWire(ctx context.Context, endpoint string, secure *tls.Config) (*wire, error) {
	dial, scheme := new(net.Dialer).DialContext, "http"
	if secure != nil {
		secure = secure.Clone()
		secure.NextProtos = []string{http2.NextProtoTLS}
		dial, scheme = (&tls.Dialer{Config: secure}).DialContext, "https"
	}
	socket, err := dial(ctx, "tcp", endpoint)
	if err != nil {
		return nil, err
	}
	c := &wire{Conn: socket, scheme: scheme, nextStream: 1, window: initialWindow,
		in: bufio.NewReaderSize(socket, bufferBytes), out: bufio.NewWriterSize(socket, bufferBytes)}
	c.frames = http2.NewFramer(c.out, c.in)
	c.frames.SetReuseFrames()
	c.encoder = hpack.NewEncoder(&c.block)
	c.decoder = hpack.NewDecoder(headerTableBytes, func(f hpack.HeaderField) {
		switch f.Name {
		case "grpc-status":
			c.status = f.Value
		case "grpc-message":
			c.message = f.Value
		}
	})
	_, err = io.WriteString(c.out, http2.ClientPreface)
	return c, errors.Join(err,
		c.frames.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: receiveWindow}),
		c.frames.WriteWindowUpdate(0, receiveWindow))
}

// open buffers the headers of a call, and returns its stream.
func (c *wire) open(method string, metadata ...[2]string) (uint32, error) {
	stream := c.nextStream
	c.nextStream += 2
	c.block.Reset()
	c.encode([][2]string{{":method", "POST"}, {":scheme", c.scheme}, {":path", method},
		{":authority", "localhost"}, {"content-type", "application/grpc"}, {"te", "trailers"}})
	c.encode(metadata)
	headers := http2.HeadersFrameParam{StreamID: stream, BlockFragment: c.block.Bytes(), EndHeaders: true}
	return stream, c.frames.WriteHeaders(headers)
}

func (c *wire) encode(fields [][2]string) {
	for _, f := range fields {
		_ = c.encoder.WriteField(hpack.HeaderField{Name: f[0], Value: f[1]}) // a bytes.Buffer never fails
	}
}

// handle does what a frame asks of the connection. After an error the connection is unusable.
func (c *wire) handle(frame http2.Frame) (err error) {
	switch f := frame.(type) {
	case *http2.DataFrame:
		c.received, err = c.refill(0, c.received+int(f.Length))
	case *http2.HeadersFrame:
		c.status, c.message = "", ""
		_, err = c.decoder.Write(f.HeaderBlockFragment())
	case *http2.WindowUpdateFrame:
		if f.StreamID == 0 {
			c.window += int(f.Increment)
		}
	case *http2.SettingsFrame:
		if !f.IsAck() {
			err = c.frames.WriteSettingsAck()
		}
	case *http2.PingFrame:
		err = c.frames.WritePing(true, f.Data)
	case *http2.GoAwayFrame:
		err = fmt.Errorf("the server sent GOAWAY: %v %s", f.ErrCode, f.DebugData())
	}
	return err
}

// refill sends a window update once half of a stream's window is used, and returns how much is still used.
func (c *wire) refill(stream uint32, used int) (int, error) {
	if used <= receiveWindow/2 {
		return used, nil
	}
	return 0, c.frames.WriteWindowUpdate(stream, uint32(used))
}

// outcome reports whether the frame that was handled last ends its call, and with which error.
func (c *wire) outcome(frame http2.Frame) (ended bool, err error) {
	switch f := frame.(type) {
	case *http2.HeadersFrame:
		if f.StreamEnded() && c.status != "0" {
			return true, fmt.Errorf("status %q: %s", c.status, c.message)
		}
		return f.StreamEnded(), nil
	case *http2.RSTStreamFrame:
		return true, fmt.Errorf("the server reset a call: %v", f.ErrCode)
	}
	return false, nil
}
