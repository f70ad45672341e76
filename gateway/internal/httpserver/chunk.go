package httpserver

import (
	"fmt"
	"io"
	"net/http"
)

// Chunks writes a chunk of an HTTP/1.1 chunked response in several writes.
//
// net/http turns each Write into a chunk of its own. To send one large chunk, a handler would have to keep all of it in
// memory until the client has read it. Chunks therefore flushes the response and then writes the chunk directly to the
// connection. That is safe because net/http writes nothing more until the handler uses the response again.
type Chunks struct{ response *pacedWriter }

// ChunksOf returns the Chunks for a response, or nil if the request's protocol has no chunked encoding.
func ChunksOf(w http.ResponseWriter, r *http.Request) *Chunks {
	paced, ok := w.(*pacedWriter)
	if !ok || paced.http2 || !r.ProtoAtLeast(1, 1) {
		return nil
	}
	return &Chunks{paced}
}

// Begin starts a chunk of length bytes, which must be more than 0. The response must have no Content-Length, so that
// net/http uses chunked encoding. The caller must write exactly length bytes, and close the chunk before it uses the
// response again.
func (c *Chunks) Begin(length int) (io.WriteCloser, error) {
	c.response.Flush()
	to := chunk{c.response}
	_, err := fmt.Fprintf(to, "%x\r\n", length)
	return to, err
}

type chunk struct{ response *pacedWriter }

// Write sets a new deadline for each write, so that a slow client can read a chunk of any size.
func (c chunk) Write(p []byte) (int, error) {
	n, err := c.response.writeTo(c.response.conn, p)
	if err != nil {
		_ = c.response.conn.Close() // net/http does not see the error, and would continue after half a chunk
	}
	return n, err
}

// Close implements io.Closer.
func (c chunk) Close() error {
	_, err := io.WriteString(c, "\r\n")
	return err
}
