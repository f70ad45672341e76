package httpserver

import (
	"fmt"
	"io"
	"net/http"
)

// Chunks writes chunks of an HTTP/1.1 response piece by piece.
//
// net/http makes a chunk of each write, so a large chunk would have to be in memory as a whole, for as long as its
// client takes to read it. Between two flushes net/http writes nothing, and a chunk can go to the connection directly.
type Chunks struct{ response *pacedWriter }

// ChunksOf returns nil if the request's protocol has no chunks.
func ChunksOf(w http.ResponseWriter, r *http.Request) *Chunks {
	paced, ok := w.(*pacedWriter)
	if !ok || paced.http2 || !r.ProtoAtLeast(1, 1) {
		return nil
	}
	return &Chunks{paced}
}

// Begin starts a chunk of a length above 0. The response must have no Content-Length, so that net/http announces
// chunks. The caller writes exactly so many bytes, and closes the chunk before it uses the response again.
func (c *Chunks) Begin(length int) (io.WriteCloser, error) {
	c.response.Flush()
	to := chunk{c.response}
	_, err := fmt.Fprintf(to, "%x\r\n", length)
	return to, err
}

type chunk struct{ response *pacedWriter }

// Write gives each piece a deadline of its own, so that a slow client can read a chunk of any size.
func (c chunk) Write(p []byte) (int, error) {
	n, err := c.response.writeTo(c.response.conn, p)
	if err != nil {
		_ = c.response.conn.Close() // net/http does not learn of the failure, and would go on after half a chunk
	}
	return n, err
}

// Close implements io.Closer.
func (c chunk) Close() error {
	_, err := io.WriteString(c, "\r\n")
	return err
}
