package sockets

import (
	"errors"
	"net"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"troupe/cmd/node/internal/config"
)

func TestListen_AClientThatDoesNotReadLeavesLittleInItsSocket(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	cfg := config.Default()
	cfg.ListenPeerURLs, cfg.ListenClientURLs = config.MustURLs("http://127.0.0.1:0"), config.MustURLs("http://127.0.0.1:0")
	l, err := Listen(&cfg)
	check(err)
	defer func() { _ = l.Close() }()
	client, err := net.Dial("tcp", l.Clients[0].Addr().String())
	check(err)
	defer client.Close()
	server, err := l.Clients[0].Accept()
	check(err)
	defer server.Close()
	raw, err := server.(syscall.Conn).SyscallConn()
	check(err)
	var unsent int
	var writeErr error
	check(raw.Control(func(fd uintptr) {
		chunk := make([]byte, 16<<10)
		for i := 0; i < 4096 && writeErr == nil; i++ {
			_, writeErr = unix.Write(int(fd), chunk)
		}
		unsent, err = unix.IoctlGetInt(int(fd), unix.SIOCOUTQNSD)
	}))
	if err != nil || !errors.Is(writeErr, unix.EAGAIN) || unsent > 2*unsentBytesMax {
		t.Errorf("%d bytes are unsent (%v) when a write ends with %v", unsent, err, writeErr)
	}
}
