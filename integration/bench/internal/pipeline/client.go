// Package pipeline keeps a server's request pipeline full at little cost, and provides the floor that a server is
// compared with. A grpc-go client costs about as much CPU as the server, and so hides its limits. This one
// writes HTTP/2 frames itself, from one goroutine per connection.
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
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

const (
	bufferBytes   = 128 << 10
	receiveWindow = 1 << 30
	// HTTP/2 starts a connection with these.
	initialWindow, headerTableBytes = 65535, 4096
)

// Conn is one connection with its callers. It is not safe for concurrent use.
type Conn struct {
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

	idle     []*caller
	inFlight map[uint32]*caller
}

// Dial connects, with TLS unless secure is nil. Each caller gets a key of its own under the prefix.
func Dial(ctx context.Context, endpoint string, secure *tls.Config, prefix string, callers int) (*Conn, error) {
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
	c := &Conn{Conn: socket, scheme: scheme, nextStream: 1, window: initialWindow, inFlight: map[uint32]*caller{},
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
	for i := range callers {
		c.idle = append(c.idle, newCaller(fmt.Sprintf("%s/%04d", prefix, i)))
	}
	_, err = io.WriteString(c.out, http2.ClientPreface)
	return c, errors.Join(err,
		c.frames.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: receiveWindow}),
		c.frames.WriteWindowUpdate(0, receiveWindow))
}

// Run makes so many calls, each caller one at a time, and returns their latencies. A wrong response is an error.
func (c *Conn) Run(ctx context.Context, load Load, calls int) ([]time.Duration, error) {
	defer context.AfterFunc(ctx, func() { c.Close() })()
	took := make([]time.Duration, 0, calls)
	for len(took) < calls {
		for len(c.idle) > 0 && len(took)+len(c.inFlight) < calls && c.window >= requestBytesMax {
			if err := c.send(load); err != nil {
				return nil, err
			}
		}
		done, err := c.receive()
		if err != nil {
			return nil, errors.Join(err, ctx.Err())
		}
		if done == nil {
			continue
		}
		if err := done.check(load); err != nil {
			return nil, fmt.Errorf("%s of %s: %w", load, done.put.Key, err)
		}
		took, c.idle = append(took, time.Since(done.sent)), append(c.idle, done)
	}
	return took, nil
}

func (c *Conn) send(load Load) error {
	who, stream := c.idle[0], c.nextStream
	method, request, err := who.begin(load)
	if err != nil {
		return err
	}
	c.idle, c.inFlight[stream] = c.idle[1:], who
	c.nextStream += 2
	c.window -= len(request)
	c.block.Reset()
	for _, f := range [...][2]string{{":method", "POST"}, {":scheme", c.scheme}, {":path", method},
		{":authority", "localhost"}, {"content-type", "application/grpc"}, {"te", "trailers"},
		{"client-api-version", "3.7"}} {
		_ = c.encoder.WriteField(hpack.HeaderField{Name: f[0], Value: f[1]}) // a bytes.Buffer never fails
	}
	return errors.Join(
		c.frames.WriteHeaders(http2.HeadersFrameParam{StreamID: stream, BlockFragment: c.block.Bytes(), EndHeaders: true}),
		c.frames.WriteData(stream, true, request))
}

// receive handles one frame, and returns the caller whose call it completes, if any.
func (c *Conn) receive() (done *caller, err error) {
	if c.in.Buffered() == 0 {
		if err := c.out.Flush(); err != nil {
			return nil, err
		}
	}
	frame, err := c.frames.ReadFrame()
	if err != nil {
		return nil, err
	}
	who := c.inFlight[frame.Header().StreamID]
	switch f := frame.(type) {
	case *http2.DataFrame:
		who.response = append(who.response, f.Data()...)
		c.received += int(f.Length)
		if c.received > receiveWindow/2 {
			err = c.frames.WriteWindowUpdate(0, uint32(c.received))
			c.received = 0
		}
	case *http2.HeadersFrame:
		c.status, c.message = "", ""
		if _, err := c.decoder.Write(f.HeaderBlockFragment()); err != nil || !f.StreamEnded() {
			return nil, err
		}
		if c.status != "0" {
			return nil, fmt.Errorf("status %q: %s", c.status, c.message)
		}
		delete(c.inFlight, f.StreamID)
		done = who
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
	case *http2.RSTStreamFrame:
		if who != nil {
			err = fmt.Errorf("the server reset a call: %v", f.ErrCode)
		}
	case *http2.GoAwayFrame:
		err = fmt.Errorf("the server sent GOAWAY: %v %s", f.ErrCode, f.DebugData())
	}
	return done, err
}
