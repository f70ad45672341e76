package objectstore

import (
	"context"
	"net"
	"time"
)

// SetTimes sets the stall timeout and the first pause between attempts, if the store is a bucket.
func SetTimes(s Store, stall, pause time.Duration) {
	if b, ok := s.(*bucket); ok {
		b.stallTimeout, b.firstPause = stall, pause
	}
}

// SetLink replaces os.Link in a directory store.
func SetLink(s Store, link func(from, to string) error) { s.(*directory).link = link }

// SetDial replaces the network of a bucket.
func SetDial(s Store, dial func(ctx context.Context, network, address string) (net.Conn, error)) {
	s.(*bucket).transport.DialContext = dial
}
