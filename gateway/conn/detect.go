package conn

import (
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// Constants of TLS (RFC 8446, section 5.1) and HTTP/2 (RFC 9113, sections 4.1 and 6.5).
const (
	tlsHandshakeRecord = 22
	frameHeaderBytes   = 9
	framePayloadMax    = 16 << 10
	headerTableBytes   = 4 << 10
)

var errDetectTooLarge = errors.New("conn: too much input before the protocol is known")

// Hello is the result of protocol detection for a connection.
type Hello struct {
	// GRPC is true for gRPC and false for other HTTP.
	GRPC bool

	// shared is true for an HTTP/2 connection that may later carry both gRPC calls and other HTTP requests.
	shared bool
}

// pending is a connection whose protocol is not known yet.
type pending struct {
	*Conn
	ctx         context.Context // canceled by Conn.endDetection
	offersHTTP1 bool            // true if the client's TLS ClientHello offers http/1.1
}

// step starts the next step of protocol detection. The step fails after timeout, and the connection may be evicted
// after grace.
func (c *pending) step(timeout, grace time.Duration) {
	c.protect(grace)
	c.setDeadline(time.Now().Add(timeout))
}

// setDeadline changes the deadline of the current step of detection. Once detection has been canceled, reads time out
// at once, whatever the deadline.
func (c *pending) setDeadline(deadline time.Time) {
	_ = c.SetDeadline(deadline)
	if c.ctx.Err() != nil {
		_ = c.SetReadDeadline(time.Now())
	}
}

// IsGRPC reports whether a request with this content type is a gRPC call.
func IsGRPC(contentType string) bool { return strings.HasPrefix(contentType, "application/grpc") }

// detect runs the TLS handshake, if the port uses TLS, and reads until the connection's protocol is known. The bytes
// that it has read stay in c.replay for the server.
func (p *Port) detect(c *pending) (Hello, error) {
	if err := p.handshake(c); err != nil {
		return Hello{}, err
	}
	state := c.TLS()
	shared := state != nil && p.cfg.GRPC != nil && p.cfg.HTTP != nil
	if state == nil || state.NegotiatedProtocol != http2.NextProtoTLS {
		if err := p.awaitInput(c); err != nil {
			return Hello{}, err
		}
	}
	isHTTP2, err := c.peekPreface()
	switch {
	case err != nil:
		return Hello{}, err
	case !isHTTP2:
		return Hello{}, nil
	}
	// Wait for the client's SETTINGS frame before handing the connection over. grpc-go would delay a graceful stop for a
	// connection that has not sent that frame.
	in := &peeker{conn: c.Conn, offset: len(http2.ClientPreface)}
	frames := in.framer()
	if _, err := frames.ReadFrame(); err != nil {
		return Hello{}, err
	}
	if err := p.hold(c); err != nil {
		return Hello{}, err
	}
	if shared {
		hello, err := p.firstRequest(c, in, frames)
		hello.shared = true
		return hello, err
	}
	return Hello{GRPC: state == nil || p.cfg.GRPC != nil}, nil
}

// awaitInput waits for the connection's first byte. It has no timeout, because connection pools connect long before
// they send a request. An idle connection can still be evicted.
func (p *Port) awaitInput(c *pending) error {
	if len(c.replay) > 0 {
		return nil
	}
	c.setDeadline(time.Time{})
	err := c.peekMore()
	c.setDeadline(time.Now().Add(SetupTimeout))
	return err
}

// handshake runs the TLS handshake if the port uses TLS. It first waits for the client's first byte, so that a
// connection which sends nothing does not occupy one of the Handshaker's limited slots.
func (p *Port) handshake(c *pending) error {
	if p.tls == nil {
		return nil
	}
	if p.tls.AlsoPlain {
		if err := p.awaitInput(c); err != nil || c.replay[0] != tlsHandshakeRecord {
			return err
		}
	} else if err := c.peekMore(); err != nil {
		return err
	}
	c.step(handshakeTimeout, handshakeGrace)
	socket := &tlsSocket{Conn: c.Conn.Conn, owner: c.Conn, replay: c.replay}
	c.replay = nil
	secured, err := p.tls.Handshake(c.ctx, socket, func(offered []string) []string {
		c.offersHTTP1 = slices.Contains(offered, "http/1.1")
		return []string{http2.NextProtoTLS, "http/1.1"}
	})
	if err != nil {
		return err
	}
	c.secure.Store(&tlsStream{conn: secured, socket: socket, state: secured.ConnectionState()})
	c.step(SetupTimeout, tlsGrace)
	return nil
}

// firstRequest reads the first request of an HTTP/2 connection, to decide whether the client speaks gRPC or other HTTP.
//
// Most gRPC clients send no request before they have received the server's SETTINGS. So firstRequest sends
// firstSettings, and the chosen server sends its real SETTINGS later. The client then sends one acknowledgement more
// than that server expects. grpc-go ignores it, but net/http would close the connection, so firstRequest removes the
// extra acknowledgement from the input of an HTTP connection.
func (p *Port) firstRequest(c *pending, in *peeker, frames *http2.Framer) (Hello, error) {
	if _, err := io.WriteString(c, firstSettings); err != nil {
		return Hello{}, err
	}
	c.step(firstRequestTimeout, tlsGrace)
	frames.ReadMetaHeaders = hpack.NewDecoder(headerTableBytes, nil)
	frames.MaxHeaderListSize = detectHeaderBytesMax
	for isHTTP, acknowledged := false, false; !isHTTP || !acknowledged; {
		start := in.offset
		frame, err := frames.ReadFrame()
		if !isHTTP && errors.Is(err, os.ErrDeadlineExceeded) {
			if !c.offersHTTP1 {
				return Hello{GRPC: true}, nil
			}
			// No request has come, so choose HTTP. Keep reading, because the SETTINGS acknowledgement may not have arrived yet.
			// Restart at the beginning of the frame, because the timeout may have interrupted it.
			isHTTP, in.offset, frames = true, start, in.framer()
			c.step(SetupTimeout, tlsGrace)
			continue
		}
		if err != nil {
			return Hello{}, err
		}
		switch frame := frame.(type) {
		case *http2.SettingsFrame:
			if frame.IsAck() {
				acknowledged = true
				in.drop(frameHeaderBytes)
			}
		case *http2.MetaHeadersFrame:
			if isGRPCRequest(frame.Fields) {
				return Hello{GRPC: true}, nil
			}
			isHTTP = true
			frames.ReadMetaHeaders = nil // skip further requests without decoding their headers
			c.step(SetupTimeout, tlsGrace)
		}
	}
	return Hello{}, nil
}

func isGRPCRequest(fields []hpack.HeaderField) bool {
	return slices.ContainsFunc(fields, func(f hpack.HeaderField) bool {
		return f.Name == "content-type" && IsGRPC(f.Value)
	})
}

// peekPreface reports whether the connection starts with the HTTP/2 preface. It returns as soon as the bytes received
// so far settle that.
func (c *Conn) peekPreface() (bool, error) {
	for {
		n := min(len(c.replay), len(http2.ClientPreface))
		if same := string(c.replay[:n]) == http2.ClientPreface[:n]; !same || n == len(http2.ClientPreface) {
			return same, nil
		}
		if err := c.peekMore(); err != nil {
			return false, err
		}
	}
}

// peekMore appends at least one byte of input to c.replay.
func (c *Conn) peekMore() error {
	have := len(c.replay)
	if have >= detectBytesMax {
		return errDetectTooLarge
	}
	if have == cap(c.replay) {
		c.replay = slices.Grow(c.replay, detectReadBytes)
	}
	n, err := io.ReadAtLeast(c.stream(), c.replay[have:cap(c.replay)], 1)
	c.replay = c.replay[:have+n]
	return err
}

// peeker reads a connection's input without consuming it.
type peeker struct {
	conn   *Conn
	offset int
}

// Read implements io.Reader.
func (r *peeker) Read(p []byte) (int, error) {
	if r.offset == len(r.conn.replay) {
		if err := r.conn.peekMore(); err != nil {
			return 0, err
		}
	}
	n := copy(p, r.conn.replay[r.offset:])
	r.offset += n
	return n, nil
}

func (r *peeker) framer() *http2.Framer {
	frames := http2.NewFramer(nil, r)
	frames.SetMaxReadFrameSize(framePayloadMax)
	return frames
}

// drop removes the last n bytes that were read from the input.
func (r *peeker) drop(n int) {
	r.conn.replay = slices.Delete(r.conn.replay, r.offset-n, r.offset)
	r.offset -= n
}
