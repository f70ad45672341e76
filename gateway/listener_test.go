package gateway

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

const http2Preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

// get fetches a page over HTTP/1.1.
func get(t testing.TB, e *edge, path string) (code int, body string) {
	t.Helper()
	r, err := httpClient.Get("http://" + e.addr + path)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	b, err := io.ReadAll(r.Body)
	if err != nil {
		t.Fatal(err)
	}
	return r.StatusCode, string(b)
}

func dial(t *testing.T, e *edge) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", e.addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(10 * time.Second))
	return c
}

func TestListener_GarbageIsRefusedAndTheServerLives(t *testing.T) {
	t.Parallel()
	e := newReadyEdge(t, nil)
	for _, garbage := range []string{"\x00\x01\x02\x03\r\n\r\n", "PRI * HTTP/9.9\r\n\r\n",
		"\x16\x03\x01\x02\x00\x01\r\n\r\n",
		strings.Repeat("A", 200000) + "\r\n\r\n", "\r\n\r\n\r\nX\r\n\r\n"} {
		// net/http looks at nothing until it has enough bytes to rule out the preface, or the input has ended.
		long, short := dial(t, e), dial(t, e)
		_, _ = io.WriteString(long, garbage+strings.Repeat("x", len(http2Preface)))
		_, _ = io.WriteString(short, garbage)
		_ = short.(*net.TCPConn).CloseWrite()
		for _, c := range []net.Conn{long, short} {
			answer, err := bufio.NewReader(c).ReadString('\n')
			closed := answer == "" && !errors.Is(err, os.ErrDeadlineExceeded)
			if !closed && !strings.HasPrefix(answer, "HTTP/1.1 4") && !strings.HasPrefix(answer, "HTTP/1.1 5") {
				t.Errorf("%.20q: answered %q, %v", garbage, answer, err)
			}
		}
	}
	// The preface and then nonsense: gRPC's transport must refuse it.
	c := dial(t, e)
	_, _ = io.WriteString(c, http2Preface+strings.Repeat("garbage!", 100))
	if _, err := io.Copy(io.Discard, c); err != nil && !strings.Contains(err.Error(), "reset") {
		t.Errorf("the connection was not ended: %v", err)
	}
	if _, err := pb.NewKVClient(e.conn).Put(within(t), &pb.PutRequest{Key: []byte("k")}); err != nil {
		t.Fatal(err)
	}
}

func TestListener_PrefaceMayComeInPieces(t *testing.T) {
	e := newReadyEdge(t, nil)
	c := dial(t, e)
	for _, b := range []byte(http2Preface) {
		if _, err := c.Write([]byte{b}); err != nil {
			t.Fatal(err)
		}
	}
	// An empty SETTINGS frame completes the client's side; the server's first frame is its SETTINGS.
	if _, err := c.Write([]byte{0, 0, 0, 4, 0, 0, 0, 0, 0}); err != nil {
		t.Fatal(err)
	}
	head := make([]byte, 9)
	if _, err := io.ReadFull(c, head); err != nil {
		t.Fatal(err)
	}
	if head[3] != 4 {
		t.Fatalf("first frame has type %d", head[3])
	}
	// HTTP/1.1 that begins like the preface is HTTP/1.1.
	p := dial(t, e)
	if _, err := fmt.Fprintf(p, "PROPFIND /version HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	if line, err := bufio.NewReader(p).ReadString('\n'); err != nil || !strings.HasPrefix(line, "HTTP/1.1 405") {
		t.Fatalf("%q %v", line, err)
	}
}

// The drain closes what is half open at once. That must be so for a preface without its SETTINGS too: gRPC would wait
// 10 s for them, and tell no other client of the drain until then.
func TestListener_DrainEndsHalfOpenConnections(t *testing.T) {
	e := newReadyEdge(t, nil)
	var conns []net.Conn
	for _, text := range []string{"", "PR", http2Preface, http2Preface + "\x00\x00\x0c\x04\x00\x00\x00\x00\x00abc"} {
		conns = append(conns, say(t, e.addr, text))
	}
	eventually(t, "all are accepted", func() bool { return e.conns.Len() == len(conns) })
	e.Drain()
	for i, c := range conns {
		_ = c.SetReadDeadline(time.Now().Add(stopTestMax))
		if _, err := io.Copy(io.Discard, c); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("connection %d is still open", i)
		}
	}
}
