package transport

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
)

func TestLastAddresses_StandInOnlyForAResolverThatFails(t *testing.T) {
	t.Parallel()
	var down, gone atomic.Bool
	resolver := &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		if down.Load() {
			return nil, syscall.ENETUNREACH
		}
		near, far := net.Pipe()
		go serveDNS(far, !gone.Load())
		return near, nil
	}}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer listener.Close()
	known, dialer := &lastAddresses{}, &net.Dialer{Resolver: resolver}
	check := func(when string, connects bool) {
		t.Helper()
		conn, err := known.dial(testContext(t), dialer, strings.Replace(listener.Addr().String(), "127.0.0.1", "m1.test", 1))
		if err == nil {
			conn.Close()
		}
		if _, lookup := errors.AsType[*net.DNSError](err); connects != (err == nil) || !connects && !lookup {
			t.Errorf("%s: %v", when, err)
		}
	}
	down.Store(true)
	check("never resolved", false)
	down.Store(false)
	check("resolved", true)
	gone.Store(true)
	check("the name has been deleted", false)
	down.Store(true)
	check("the resolver is down", true)
	listener.Close()
	check("nobody is at the old address", false)
}
