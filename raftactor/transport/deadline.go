package transport

import (
	"io"
	"net"
	"net/http"
	"time"
)

// deadline keeps a connection's deadline at least timeout in the future. It sets the deadline an eighth of timeout
// later than necessary, so that a busy connection resets its timer only a few times per timeout.
type deadline struct {
	timeout time.Duration
	set     func(time.Time) error
	at      time.Time
}

func (d *deadline) extend() error {
	if d.timeout == 0 || time.Until(d.at) >= d.timeout {
		return nil
	}
	d.at = time.Now().Add(d.timeout + d.timeout/8)
	return d.set(d.at)
}

// timeoutConn fails reads and writes that make no progress. It supports one reader and one writer.
type timeoutConn struct {
	net.Conn
	read, write deadline
}

func withTimeouts(conn net.Conn, read, write time.Duration) net.Conn {
	return &timeoutConn{
		Conn:  conn,
		read:  deadline{timeout: read, set: conn.SetReadDeadline},
		write: deadline{timeout: write, set: conn.SetWriteDeadline},
	}
}

func (c *timeoutConn) Read(p []byte) (int, error) {
	if err := c.read.extend(); err != nil {
		return 0, err
	}
	return c.Conn.Read(p)
}

func (c *timeoutConn) Write(p []byte) (written int, err error) {
	for written < len(p) && err == nil {
		if err = c.write.extend(); err == nil {
			var n int
			n, err = c.Conn.Write(p[written:min(len(p), written+writeBytesMax)])
			written += n
		}
	}
	return written, err
}

// requestBody reads a request body for as long as it makes progress, and counts its bytes.
type requestBody struct {
	body     io.Reader
	deadline deadline
	bytes    int64
	err      error
}

func newRequestBody(w http.ResponseWriter, body io.Reader, timeout time.Duration) *requestBody {
	return &requestBody{
		body:     body,
		deadline: deadline{timeout: timeout, set: http.NewResponseController(w).SetReadDeadline},
	}
}

// Read implements io.Reader. It sets no deadline after the end of the body, because a timeout at that point would
// cancel the request's context.
func (b *requestBody) Read(p []byte) (n int, _ error) {
	if b.err == nil {
		b.err = b.deadline.extend()
	}
	if b.err == nil {
		n, b.err = b.body.Read(p)
		b.bytes += int64(n)
	}
	return n, b.err
}
