package hedge

import (
	"context"
	"net"
	"time"
)

// Dial calls dial, and calls it again in parallel after each interval for as long as the first call is running. It
// returns the first connection that succeeds, or the first call's error.
//
// If a proxy has discarded part of a TLS handshake, the handshake hangs until its timeout, even if the path works
// again a moment later. A shorter timeout would fail on a slow link, so the first attempt continues alongside the new
// attempts.
func Dial(ctx context.Context, interval time.Duration, dial func(context.Context) (net.Conn, error)) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	connected, failed := make(chan net.Conn), make(chan error, 1)
	attempt := func(first bool) {
		conn, err := dial(ctx)
		if err != nil {
			if first {
				failed <- err
			}
			return
		}
		select {
		case connected <- conn:
		case <-ctx.Done():
			_ = conn.Close() // another attempt has won, so this connection is unused
		}
	}
	for first := true; ; first = false {
		go attempt(first)
		select {
		case conn := <-connected:
			return conn, nil
		case err := <-failed:
			return nil, err
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-time.After(interval):
		}
	}
}
