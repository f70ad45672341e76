package tunnel

import (
	"io"
	"net"
	"net/url"
	"testing"
)

// The tests of package transport cover HTTP and HTTPS proxies.
func TestSOCKS5(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		for _, step := range []struct{ request, reply string }{
			{"\x05\x01\x00", "\x05\x00"}, // no authentication
			{"\x05\x01\x00\x03\x09peer.test\x09\x4c", "\x05\x00\x00\x01\x00\x00\x00\x00\x00\x00hello"},
		} {
			got := make([]byte, len(step.request))
			if _, err := io.ReadFull(conn, got); err != nil || string(got) != step.request {
				return
			}
			_, _ = io.WriteString(conn, step.reply)
		}
	}()
	conn, err := Open(t.Context(), &net.Dialer{}, nil, &url.URL{Scheme: "socks5", Host: l.Addr().String()},
		"peer.test:2380")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if got, err := io.ReadAll(conn); string(got) != "hello" {
		t.Errorf("read %q, %v", got, err)
	}
}
