package gateway

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc/codes"

	"troupe/gateway/internal/conntest"
	"troupe/proto"
	"troupe/watchactor"
)

// burstFrame has a revision for each size of a value, from revision 1.
func burstFrame(t *testing.T, sizes []int) (frame WatchFrame) {
	end := 0
	for i, size := range sizes {
		event := eventFrame(t, int64(i+1), size).Events[0]
		end += len(event)
		frame.Events = append(frame.Events, event)
		frame.Boundaries = append(frame.Boundaries, watchactor.Boundary{Revision: proto.Revision(i + 1), End: end})
	}
	return frame
}

// writeHook is a listener whose connections call before ahead of each write.
type writeHook struct {
	net.Listener
	before func()
}

func (l writeHook) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return writeHookConn{c, l.before}, err
}

type writeHookConn struct {
	net.Conn
	before func()
}

func (c writeHookConn) Write(p []byte) (int, error) {
	c.before()
	return c.Conn.Write(p)
}

// chunkedWatch is a JSON watch over HTTP/1.1.
type chunkedWatch struct {
	*fakeStream
	socket net.Conn
	from   *bufio.Reader
}

// watchChunks returns when the watch is confirmed. The member calls beforeWrite ahead of each write to the socket.
func watchChunks(t *testing.T, e *edge, secure bool, beforeWrite func()) chunkedWatch {
	l := writeHook{conntest.Listen(t), beforeWrite}
	p := tlsPort{conntest.NewTLS(t), l.Addr().String()}
	go func() { _ = e.ServeClients(WithTLS(l, p, true)) }()
	var w chunkedWatch
	if secure {
		w.socket = p.dial(t)
	} else {
		w.socket = conntest.Dial(t, p.addr)
	}
	const request = "POST /v3/watch HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s"
	_, err := fmt.Fprintf(w.socket, request, len(aWatch), aWatch)
	wantCode(t, err, codes.OK)
	w.fakeStream = e.watched(t)
	w.from = bufio.NewReader(w.socket)
	for line := ""; line != "\r\n"; {
		line, err = w.from.ReadString('\n')
		wantCode(t, err, codes.OK)
	}
	if chunk := w.chunk(t); !strings.Contains(chunk, `"created":true`) {
		t.Fatal(chunk)
	}
	return w
}

func (w chunkedWatch) chunk(t *testing.T) string {
	t.Helper()
	line, err := w.from.ReadString('\n')
	wantCode(t, err, codes.OK)
	length, err := strconv.ParseInt(strings.TrimSuffix(line, "\r\n"), 16, 32)
	wantCode(t, err, codes.OK)
	chunk := make([]byte, length+2)
	_, err = io.ReadFull(w.from, chunk)
	wantCode(t, err, codes.OK)
	text, framed := strings.CutSuffix(string(chunk), "\r\n")
	if !framed {
		t.Fatalf("a chunk ends with %q", chunk[length:])
	}
	return text
}

// expectBurst wants a chunk for each revision of burstFrame.
func (w chunkedWatch) expectBurst(t *testing.T, sizes []int) {
	t.Helper()
	const line = `{"result":{"header":{"cluster_id":"5","member_id":"7","revision":"%d","raft_term":"3"},` +
		`"events":[{"kv":{"key":"aw==","mod_revision":"%[1]d","value":"%s"}}]}}` + "\n"
	for i, size := range sizes {
		want := fmt.Sprintf(line, i+1, base64.StdEncoding.EncodeToString(make([]byte, size)))
		if got := w.chunk(t); got != want {
			t.Fatalf("revision %d has %d bytes, want %d: %.200s", i+1, len(got), len(want), got)
		}
	}
}

func TestJSONBurst_EachResponseIsAWriteAndAChunk(t *testing.T) {
	small := slices.Repeat([]int{100}, 50)
	for _, secure := range []bool{false, true} {
		t.Run(fmt.Sprint("TLS=", secure), func(t *testing.T) {
			e := newReadyEdge(t, nil)
			var writes atomic.Int64
			w := watchChunks(t, e, secure, func() { writes.Add(1) })
			writes.Store(0)
			w.frames <- burstFrame(t, small)
			w.expectBurst(t, small)
			if writes.Load() != int64(len(small)) {
				t.Errorf("%d small responses took %d writes", len(small), writes.Load())
			}
			// Some of these are written in pieces.
			for _, sizes := range [][]int{slices.Repeat([]int{1000}, 100), {1, 20_000, 20_000, 1}, {1, 30_000, 1, 1, 30_000},
				{100_000, 1, 1, 100_000, 1}, {1, 1, 100_000}} {
				w.frames <- burstFrame(t, sizes)
				w.expectBurst(t, sizes)
			}
			eventually(t, "the memory is free", func() bool { return e.admission.Stats().ResponseBytes == 0 })
		})
	}
}
