package gateway

import (
	"context"
	"sync"
	"time"
)

// SetStopping makes the health service and /readyz report that the member is about to stop. Requests are still served.
func (s *Server) SetStopping() { s.state.SetStopping() }

// LongestRoundTrip estimates the longest network round trip among the connections on the client ports. It returns 0 if
// the kernel provides no estimate. For a client behind a TCP proxy, only the link to the proxy is measured.
func (s *Server) LongestRoundTrip() (longest time.Duration) {
	limits := &s.admission.Limits
	for _, c := range s.conns.List() {
		if kind := c.Kind(); kind != &limits.Metrics && kind != &limits.Debug {
			longest = max(longest, c.RoundTrip())
		}
	}
	return longest
}

// GoAway moves clients to other members before this member stops. It rejects no request, because clientv3 does not
// retry a rejected write. Instead it closes the client ports, sends GOAWAY, and ends the calls that would never finish
// by themselves, such as watches.
//
// GoAway returns when all client connections have closed, or when ctx ends. If the member has not become ready yet,
// GoAway returns at once and moves no client. The caller must then call Stop.
func (s *Server) GoAway(ctx context.Context) {
	s.SetStopping()
	if !s.state.Ready() {
		return // requests that wait for readiness would never finish, so do not wait for them
	}
	var wait sync.WaitGroup
	for _, port := range s.ports() {
		wait.Go(func() { port.Drain(ctx) })
	}
	wait.Wait()
	wait.Go(s.grpc.GracefulStop)
	wait.Go(s.sharedGRPC.GracefulStop)
	wait.Go(func() { _ = s.client.Shutdown(ctx) }) // Stop closes any connections that remain
	s.state.EndStreams()
	gone := make(chan struct{})
	s.background.Go(func() {
		wait.Wait()
		close(gone)
	})
	select {
	case <-gone:
	case <-ctx.Done():
	}
}
