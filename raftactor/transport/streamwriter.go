package transport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/raftactor/transport/internal/codec"
)

// streamWriter is the sending end of a stream. Only the peer's actor writes to it; anyone may close conn.
type streamWriter struct {
	conn    net.Conn
	encoder codec.Encoder
	buffer  []byte
	frames  []frame
	// writing is held during a write.
	writing sync.Mutex
}

// frame is a message in the buffer.
type frame struct {
	message *raftpb.Message
	offset  int
}

func (w *streamWriter) add(m *raftpb.Message) {
	w.frames = append(w.frames, frame{m, len(w.buffer)})
	w.buffer = w.encoder.Append(w.buffer, m)
}

func (w *streamWriter) addHeartbeat() {
	if len(w.buffer) == 0 && cap(w.buffer) > idleBufferBytesMax {
		w.buffer = nil
	}
	w.buffer = w.encoder.AppendHeartbeat(w.buffer)
}

// flush writes the buffer and calls unsent for each message of which no byte was written.
func (w *streamWriter) flush(unsent func(*raftpb.Message)) (int, error) {
	w.writing.Lock()
	written, err := w.conn.Write(w.buffer)
	w.writing.Unlock()
	for _, f := range w.frames {
		if f.offset >= written {
			unsent(f.message)
		}
	}
	clear(w.frames)
	w.buffer, w.frames = w.buffer[:0], w.frames[:0]
	return written, err
}

// serveStream checks a stream request and hands its connection to the peer's actor.
func (t *Transport) serveStream(w http.ResponseWriter, r *http.Request) *refusal {
	name, sender, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, pathStream), "/")
	kind, from := codec.Messages, parseID(sender)
	if name == codec.Appends.String() {
		kind = codec.Appends
	}
	const rejected = "rejected stream from remote peer"
	p := t.peer(from)
	switch {
	case name != kind.String():
		return &refusal{http.StatusNotFound, errInvalidPath, rejected}
	case from == 0:
		return &refusal{http.StatusNotFound, errInvalidSender, rejected}
	case t.isRemoved(from):
		return &refusal{http.StatusGone, t.removalOf(from), rejected + " because it was removed"}
	case p == nil || !p.member.Load():
		t.heardFrom(from, r.Header)
		return &refusal{http.StatusNotFound, errUnknownSender, "failed to find remote peer in cluster"}
	case r.Header.Get(headerTo) != t.cfg.Member.String():
		return &refusal{http.StatusPreconditionFailed, errRecipient, "ignored streaming request; ID mismatch"}
	}
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return &refusal{http.StatusInternalServerError, err, rejected}
	}
	p.attach(kind, withTimeouts(conn, 0, t.cfg.WriteTimeout))
	return nil
}

// attach makes conn the peer's stream of this kind and returns when it is closed.
func (p *peer) attach(kind codec.Kind, conn net.Conn) {
	defer conn.Close()
	defer context.AfterFunc(p.ctx, func() { conn.Close() })()
	// The body ends with the connection, so frames need no chunked encoding.
	_, err := fmt.Fprintf(conn, "HTTP/1.1 200 OK\r\nConnection: close\r\n%s: %s\r\n%s: %s\r\n%s: 1\r\n\r\n",
		headerCluster, p.t.cfg.Cluster, headerVersion, p.t.cfg.Version, headerTroupe)
	if err != nil {
		return
	}
	w := &streamWriter{conn: conn, encoder: codec.Encoder{Kind: kind}}
	if previous := p.writers[kind].Swap(w); previous != nil {
		previous.conn.Close()
	}
	// Cancel the running pipeline requests, which may have hung since the peer was unreachable. But wait for
	// flushTimeout first, because one of them may be about to deliver a proposal.
	time.AfterFunc(p.t.flushTimeout, p.nextEpoch(kind).cancel)
	p.logStreamOpened("stream-writer-type", kind)
	// The peer sends nothing more. Reading detects a closed connection before a proposal is written to it.
	_, err = conn.Read(make([]byte, 1))
	if errors.Is(err, io.EOF) {
		// The peer may still be reading, for example when a CA is rotated. Let a running write finish, because a
		// half-written proposal would be lost.
		w.writing.Lock()
		defer w.writing.Unlock()
	}
	p.detach(w, cmp.Or(err, errors.New("unexpected data after the stream request")))
}

// detach closes a stream. Until the peer opens another, messages go by pipeline.
func (p *peer) detach(w *streamWriter, cause error) {
	if p.writers[w.encoder.Kind].CompareAndSwap(w, nil) {
		p.logStreamLost("stream-writer-type", w.encoder.Kind, cause)
	}
	w.conn.Close()
}

func (p *peer) logStreamOpened(field string, kind codec.Kind) {
	p.log.change(zerolog.InfoLevel, "opened").Stringer(field, kind).
		Msg("established TCP streaming connection with remote peer")
}

// logStreamLost logs the end of a stream. If the peer closed the stream, the line is only informational. If the peer
// then stays unreachable, status.update logs one warning.
func (p *peer) logStreamLost(field string, kind codec.Kind, cause error) {
	level := zerolog.WarnLevel
	if closedByPeer(cause) {
		level = zerolog.InfoLevel
	}
	if p.ctx.Err() == nil {
		p.log.change(level, "lost").Stringer(field, kind).Err(describeClose(cause)).
			Msg("lost TCP streaming connection with remote peer")
	}
}
