package cli

import (
	"context"
	"net"
)

// Host returns the name or IP address in an endpoint. It is empty for a Unix socket.
func (e *Env) Host(endpoint string) string {
	t, err := e.parseEndpoint(endpoint)
	if err != nil || t.network != "tcp" {
		return ""
	}
	host, _, _ := net.SplitHostPort(t.address) // parseEndpoint has validated the address
	return host
}

// lookupFails reports whether the endpoint has a host name that cannot be resolved. The separate lookup is needed
// because gRPC reports the same timeout for an unresponsive DNS server as for an unresponsive member.
func (e *Env) lookupFails(ctx context.Context, resolver *net.Resolver, endpoint string) bool {
	host := e.Host(endpoint)
	if host == "" {
		return false
	}
	lookup, cancel := context.WithTimeout(ctx, probeTimeoutMin)
	defer cancel()
	_, err := resolver.LookupHost(lookup, host)
	return err != nil && ctx.Err() == nil
}
