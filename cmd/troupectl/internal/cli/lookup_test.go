package cli

import (
	"context"
	"net"
	"os"
	"testing"
)

func TestDNSIsBlamedOnlyForHostNames(t *testing.T) {
	silent := &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, os.ErrDeadlineExceeded
	}}
	for endpoint, want := range map[string]bool{
		"https://m1.test:2379": true, "m1.test:2379": true, "127.0.0.1:2379": false, "http://[::1]:2379": false,
		"unix://m1.test:2379": false,
	} {
		if got := withFlags(t, "").lookupFails(t.Context(), silent, endpoint); got != want {
			t.Errorf("%s: got %t", endpoint, got)
		}
	}
}
