package httpserver

import (
	"fmt"
	"io"
	"net/http"

	"troupe/gateway/internal/conn"
)

// Chunks writes chunks of a streamed HTTP/1.1 response piece by piece.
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

// Begin starts a chunk of a length above 0. The response's header must say "Transfer-Encoding: chunked". The caller
// writes exactly so many bytes, and closes the chunk before it uses the response again.
func (c *Chunks) Begin(length int) (io.WriteCloser, error) {
	c.response.Flush()
	_, err := fmt.Fprintf(c.response.conn, "%x\r\n", length)
	return chunk{c.response.conn}, err
}

type chunk struct{ to *conn.Conn }

// Write implements io.Writer.
func (c chunk) Write(p []byte) (int, error) { return c.to.Write(p) }

// Close implements io.Closer.
func (c chunk) Close() error {
	_, err := io.WriteString(c.to, "\r\n")
	return err
}
