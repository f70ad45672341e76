package gateway

import (
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestServer_SetsTCPUserTimeoutAtAccept(t *testing.T) {
	e := newReadyEdge(t, func(c *Config) { c.KeepaliveTimeout = time.Hour })
	say(t, e.addr, http2Hello)
	eventually(t, "it is accepted", func() bool { return e.conns.size() == 1 })
	raw, err := e.conns.List()[0].Conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	var got int
	_ = raw.Control(func(fd uintptr) { got, err = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT) })
	if int64(got) != time.Hour.Milliseconds() {
		t.Errorf("TCP_USER_TIMEOUT is %d ms, %v", got, err)
	}
}
