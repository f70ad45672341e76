package transport

import (
	"context"
	"errors"
	"net"
	"sync"
)

// lastAddressesMax bounds the number of remembered host names, because a name is not forgotten when its member
// leaves.
const lastAddressesMax = 256

// lastAddresses remembers the IP address at which each host name was last reached, and dials that address while the
// resolver fails. A response that the name does not exist is not such a failure. troupe replaces an inactive stream
// with a new connection, whereas etcd waits for the stream to recover. Without lastAddresses, a healed link would
// therefore also need working DNS.
//
// It is used only for streams. A stream request names its recipient, so another member that has taken over the
// address rejects the request.
type lastAddresses struct {
	mu     sync.Mutex
	byName map[string]string
}

func (l *lastAddresses) dial(ctx context.Context, dialer *net.Dialer, address string) (net.Conn, error) {
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err == nil {
		l.remember(address, conn.RemoteAddr().String())
		return conn, nil
	}
	lookup, failed := errors.AsType[*net.DNSError](err)
	if last := l.recall(address); failed && !lookup.IsNotFound && last != "" {
		if conn, lastErr := dialer.DialContext(ctx, "tcp", last); lastErr == nil {
			return conn, nil
		}
	}
	return nil, err // not lastErr: a refusal at the old address does not show that the member is down
}

func (l *lastAddresses) remember(name, address string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byName == nil || len(l.byName) >= lastAddressesMax {
		l.byName = map[string]string{}
	}
	l.byName[name] = address
}

func (l *lastAddresses) recall(name string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.byName[name]
}
