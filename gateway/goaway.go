package gateway

import (
	"context"
	"sync"
)

// SetStopping makes the health service and /readyz report that the member is about to stop. Requests are still served.
func (s *Server) SetStopping() { s.state.SetStopping() }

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
