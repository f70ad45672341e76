package gateway

import (
	"bufio"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// dropInput makes a socket discard every packet that arrives, until restore is called.
func dropInput(t *testing.T, c net.Conn) (restore func()) {
	raw, err := c.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	dropAll := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	_ = raw.Control(func(fd uintptr) {
		err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &dropAll)
	})
	if err != nil {
		t.Skipf("packet loss cannot be simulated: %v", err)
	}
	return func() {
		_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_DETACH_FILTER, 0) })
	}
}

// The keepalive timeout applies to the server's pings only, as in etcd.
func TestWatch_OutlastsAnOutageOfTheNetwork(t *testing.T) {
	t.Parallel()
	const timeout = 100 * time.Millisecond
	e := newReadyEdge(t, func(c *Config) { c.KeepaliveTimeout = timeout })
	c := openJSON(t, e, "/v3/watch", aWatch, len(aWatch))
	_ = c.SetReadDeadline(time.Now().Add(testPatience))
	stream := e.watched(t)
	response, err := http.ReadResponse(bufio.NewReader(c), nil) //nolint:bodyclose // Close would wait for the stream's end
	if err != nil {
		t.Fatal(err)
	}
	restore := dropInput(t, c)
	stream.frames <- WatchFrame{Revision: 77}
	time.Sleep(10 * timeout)
	restore()
	for lines := bufio.NewScanner(response.Body); !strings.Contains(lines.Text(), `"77"`); {
		if !lines.Scan() {
			t.Fatalf("the watch has ended: %v", lines.Err())
		}
	}
}
