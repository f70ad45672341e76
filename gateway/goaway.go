package gateway

import (
	"context"
	"sync"
	"time"
)

// SetStopping makes the health service and /readyz report that the member is about to stop. Requests are still served.
func (s *Server) SetStopping() { s.state.SetStopping() }

// LongestRoundTrip estimates how long the most distant connection of a client port needs to hear from the member and to
// answer. It is 0 where the kernel does not tell. A TCP proxy hides the link behind it.
func (s *Server) LongestRoundTrip() (longest time.Duration) {
	limits := &s.admission.Limits
	for _, c := range s.conns.List() {
		if kind := c.Kind(); kind != &limits.Metrics && kind != &limits.Debug {
			longest = max(longest, c.RoundTrip())
		}
	}
	return longest
}

// GoAway moves clients to other members without refusing a request, because clientv3 does not retry a refused write.
// It closes the client ports, sends GOAWAY and ends the calls that never finish by themselves. It returns when all
// client connections have closed or ctx ends. Stop must follow.
func (s *Server) GoAway(ctx context.Context) {
	s.SetStopping()
	if !s.state.Ready() {
		return // waiting requests would never be served
	}
	var wait sync.WaitGroup
	for _, port := range s.ports() {
		wait.Go(func() { port.Drain(ctx) })
	}
	wait.Wait()
	wait.Go(s.grpc.GracefulStop)
	wait.Go(s.sharedGRPC.GracefulStop)
	wait.Go(func() { _ = s.client.Shutdown(ctx) }) // Stop closes what is left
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
