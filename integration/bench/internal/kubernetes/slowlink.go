package kubernetes

import (
	"context"
	"io"
	"net"
	"time"
)

// linkChunkBytes is how much a slow link passes on at once.
const linkChunkBytes = 256 << 10

// newSlowLink listens on loopback until ctx ends, and returns its address. It forwards each connection to target, with
// at most bytesPerSecond in that direction.
func newSlowLink(ctx context.Context, target string, bytesPerSecond float64) (string, error) {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	go func() {
		for {
			from, err := listener.Accept()
			if err != nil {
				return
			}
			go forward(ctx, from, target, bytesPerSecond)
		}
	}()
	return listener.Addr().String(), nil
}

func forward(ctx context.Context, from net.Conn, target string, bytesPerSecond float64) {
	defer from.Close()
	to, err := new(net.Dialer).DialContext(ctx, "tcp", target)
	if err != nil {
		return
	}
	defer to.Close()
	go func() {
		_, _ = io.Copy(from, to) // either side sees a failure as a closed connection
		_ = from.Close()
	}()
	buffer, free := make([]byte, linkChunkBytes), time.Now()
	for {
		n, err := from.Read(buffer)
		// The link makes up for late wake-ups, but saves no more than pollInterval while it is idle.
		if earliest := time.Now().Add(-pollInterval); free.Before(earliest) {
			free = earliest
		}
		free = free.Add(time.Duration(float64(n) / bytesPerSecond * float64(time.Second)))
		time.Sleep(time.Until(free))
		if _, failed := to.Write(buffer[:n]); err != nil || failed != nil {
			return
		}
	}
}
