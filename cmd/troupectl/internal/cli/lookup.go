package cli

import (
	"context"
	"net"
)

// lookupFails reports whether the endpoint has a host name that cannot be resolved. To gRPC, a silent DNS server looks
// like a silent member.
func (e *Env) lookupFails(ctx context.Context, resolver *net.Resolver, endpoint string) bool {
	t, err := e.parseEndpoint(endpoint)
	if err != nil || t.network != "tcp" {
		return false
	}
	host, _, err := net.SplitHostPort(t.address)
	if err != nil || host == "" {
		return false
	}
	lookup, cancel := context.WithTimeout(ctx, probeTimeoutMin)
	defer cancel()
	_, err = resolver.LookupHost(lookup, host)
	return err != nil && ctx.Err() == nil
}
