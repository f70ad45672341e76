package httpserver

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

// pipes is a listener of connections in memory.
type pipes chan net.Conn

func (l pipes) Accept() (net.Conn, error) {
	if c, ok := <-l; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l pipes) Close() error { close(l); return nil }

func (pipes) Addr() net.Addr { return nil }

func TestServer_KeepsAPooledConnectionOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := (&Factory{Lifetime: t.Context()}).New(nil)
		server.Handler = http.NotFoundHandler() // without admission
		accepted, client := net.Pipe()
		l := make(pipes, 1)
		l <- accepted
		go func() { _ = server.Serve(l) }()
		defer func() { _ = server.Close() }()
		for range 2 {
			_, _ = io.WriteString(client, "HEAD / HTTP/1.1\r\nHost: x\r\n\r\n")
			r, err := http.ReadResponse(bufio.NewReader(client), &http.Request{Method: http.MethodHead})
			if err != nil {
				t.Fatal(err)
			}
			_ = r.Body.Close()
			time.Sleep(24 * time.Hour)
		}
	})
}
