package rawsocket

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/nettest"
)

func pair(wrap func(net.Conn) net.Conn) (near, far net.Conn, stop func(), err error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, nil, nil, err
	}
	defer func() { _ = l.Close() }()
	near, errDial := net.Dial("tcp", l.Addr().String())
	if errDial != nil {
		return nil, nil, nil, errDial
	}
	far, err = l.Accept()
	return wrap(near), wrap(far), func() { _ = errors.Join(near.Close(), far.Close()) }, err
}

func TestWrap_BehavesAsAConnection(t *testing.T) {
	nettest.TestConn(t, func() (net.Conn, net.Conn, func(), error) { return pair(Wrap) })
}

// net/http and gRPC decide by these errors what to log and what to repeat.
func TestWrap_KeepsTheErrors(t *testing.T) {
	for name, harm := range map[string]func(near, far net.Conn) error{
		"closed":    func(near, _ net.Conn) error { return near.Close() },
		"timed out": func(near, _ net.Conn) error { return near.SetDeadline(time.Unix(1, 0)) },
		"ended":     func(_, far net.Conn) error { return far.Close() },
		"reset": func(_, far net.Conn) error {
			return errors.Join(far.(interface{ SetLinger(int) error }).SetLinger(0), far.Close())
		},
	} {
		outcome := func(wrap func(net.Conn) net.Conn) string {
			near, far, stop, err := pair(wrap)
			if err != nil {
				t.Fatal(err)
			}
			defer stop()
			if err := harm(near, far); err != nil {
				t.Fatal(err)
			}
			read, errRead := near.Read(make([]byte, 1))
			written, errWrite := near.Write(make([]byte, 1))
			text := fmt.Sprintf("%d %T %[2]v; %d %T %[4]v", read, errRead, written, errWrite)
			return strings.ReplaceAll(text, fmt.Sprint(near.LocalAddr(), "->", near.RemoteAddr()), "ENDS")
		}
		if got, want := outcome(Wrap), outcome(func(c net.Conn) net.Conn { return c }); got != want {
			t.Errorf("%s: %s\nwant %s", name, got, want)
		}
	}
}

func TestWrap_WritesOnWhenAFullSocketDrains(t *testing.T) {
	near, far, stop, err := pair(Wrap)
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	const writes, size = 200, 100_003
	written := make(chan error, 1)
	go func() {
		var err error
		for i := 0; i < writes && err == nil; i++ {
			p := make([]byte, size)
			for at := range p {
				p[at] = byte((i*size + at) % 251)
			}
			_, err = near.Write(p)
		}
		written <- errors.Join(err, near.Close())
	}()
	total, p := 0, make([]byte, 512)
	for n := 1; n > 0; total += n {
		n, _ = far.Read(p)
		for at := range n {
			if p[at] != byte((total+at)%251) {
				t.Fatalf("byte %d is wrong", total+at)
			}
		}
	}
	if err := <-written; err != nil || total != writes*size {
		t.Errorf("%d bytes arrived, %v", total, err)
	}
}
