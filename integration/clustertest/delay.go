package clustertest

import (
	"bytes"
	"context"
	"net"
	"time"
)

// A delayed connection holds at most chunksInFlight reads of up to chunkBytes in each direction.
const (
	chunksInFlight = 1024
	chunkBytes     = 32 << 10
)

// delayedDialer returns a dial function whose connections deliver data late in both directions.
func delayedDialer(delay time.Duration) func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		remote, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil || delay == 0 {
			return remote, err
		}
		local, relay := net.Pipe()
		go copyDelayed(remote, relay, delay)
		go copyDelayed(relay, remote, delay)
		return local, nil
	}
}

// copyDelayed copies until from ends, then closes to. It keeps reading while data waits, so delays do not add up.
func copyDelayed(to, from net.Conn, delay time.Duration) {
	type chunk struct {
		data []byte
		due  time.Time
	}
	chunks := make(chan chunk, chunksInFlight)
	go func() {
		defer close(chunks)
		buffer := make([]byte, chunkBytes)
		for {
			n, err := from.Read(buffer)
			if n > 0 {
				chunks <- chunk{bytes.Clone(buffer[:n]), time.Now().Add(delay)}
			}
			if err != nil {
				return
			}
		}
	}()
	for c := range chunks {
		time.Sleep(time.Until(c.due))
		_, _ = to.Write(c.data) // after a failure, the opposite copy ends and closes from
	}
	_ = to.Close()
}
