package transport

import (
	"context"
	"errors"
	"net"
	"sync"
)

// lastAddressesMax bounds the names that are remembered, which outlive their members.
const lastAddressesMax = 256

// lastAddresses dials the address that a name had last while the resolver does not answer. A silent stream is replaced
// where etcd would wait for it to recover, and that must not make a healed link depend on DNS. It is for streams only,
// which name their recipient: a member that has inherited the address refuses them.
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
	return nil, err // a refusal at the old address says nothing about the member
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
