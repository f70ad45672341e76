package admission

import (
	"context"
	"net"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc/peer"

	"troupe/gateway/internal/conn"
	"troupe/gateway/internal/fair"
)

// Client is the connection of a session. *conn.Conn implements it.
type Client interface {
	RemoteAddr() net.Addr
	Output() conn.Output
	Kept() bool
	// Keep tries again to have the connection kept. It fails if that is closed.
	Keep() error
	Kind() *conn.Kind
	// Close must lead to Session.Closed.
	Close() error
}

// Session is what one connection holds. It implements conn.Session.
type Session struct {
	gateway     *Gateway
	client      Client
	calls       [callKinds]atomic.Int64
	streams     atomic.Int64
	queuedBytes atomic.Int64         // its part of budget.queuedBytes
	announced   atomic.Int64         // what its uploads have yet to send
	uploaded    atomic.Int64         // when one of them last advanced, by uploads.now
	held        [shares]atomic.Int64 // written under mu
	queued      [shares]atomic.Int64 // written by the actor
	progress    progress
	fair        fair.Connection
	name        atomic.Pointer[string] // of the certificate or the address, once a call has asked

	mu     sync.Mutex
	unsent map[*Reservation]struct{}                   // responses that wait for the client; nil once closed
	ends   map[context.Context]context.CancelCauseFunc // of the open streams
}

// Open starts the session of a connection. The connection's conn.Session must be the result, or embed it.
func (g *Gateway) Open(client Client) *Session {
	s := g.newSession(client)
	g.connections.Add(1)
	g.send(opened{s})
	return s
}

func (g *Gateway) newSession(client Client) *Session {
	return &Session{gateway: g, client: client, unsent: make(map[*Reservation]struct{})}
}

// Session returns the session of a call. Calls without a connection share one that is never evicted.
func (g *Gateway) Session(call context.Context) *Session {
	if p, ok := peer.FromContext(call); ok {
		if c := conn.At(p.Addr); c != nil {
			return c.Session.(interface{ self() *Session }).self()
		}
	}
	return g.local
}

func (s *Session) self() *Session { return s }

// Closed releases the unsent responses, because grpc-go does not free what is queued on a broken connection.
func (s *Session) Closed() {
	s.mu.Lock()
	for r := range s.unsent {
		r.resize(0)
	}
	s.unsent = nil
	s.mu.Unlock()
	s.fair.Close()
	s.gateway.connections.Add(-1)
	s.gateway.send(closed{s})
}

// Reservation returns an empty reservation for a request.
func (s *Session) Reservation(kind Kind) Reservation { return Reservation{session: s, kind: kind} }

// mayUseReserve reports whether a reservation that holds own bytes of the reserve may grow there. One response may
// exceed the allowance, so that a client that reads always gets its next one.
func (s *Session) mayUseReserve(instead share, own, bytes int64) bool {
	left := s.gateway.budget.allowance - (s.held[reserve].Load() - own)
	return left >= bytes || instead >= responses && left > 0
}

// Enter counts a call. It fails with ErrTooManyCalls, or with context.Canceled if the client has closed its
// connection; otherwise the caller calls Leave.
func (s *Session) Enter(limit *Limit) error {
	g := s.gateway
	mayUseReserve := limit.vital || limit == &g.Limits.Logins // an operator may have to log in first
	if !mayUseReserve && s.client != nil && !s.client.Kept() {
		if g.free() < keepHeadroom {
			g.endStalledUploads()
		}
		if s.client.Keep() != nil {
			return context.Canceled
		}
		if !s.client.Kept() {
			g.reject(kindName(s.client.Kind()), g.connectionsBound())
			return ErrTooManyCalls
		}
	}
	return s.Charge(limit)
}

// Charge is Enter for an HTTP request, which may be a probe and so needs no kept connection.
func (s *Session) Charge(limit *Limit) error {
	g := s.gateway
	limit.open.Add(1)
	held := s.calls[limit.index].Add(1) * limit.cost
	var extra int64
	if limit.vital {
		extra = max(g.Limits.Bytes/8-held, 0) // the reserve is not for a flood
	}
	if g.findRoom(func(free int64) bool { return g.affords(held, free+extra) }) {
		return nil
	}
	s.Leave(limit)
	limit.Reject()
	return ErrTooManyCalls
}

// Leave undoes Enter or Charge.
func (s *Session) Leave(limit *Limit) {
	limit.open.Add(-1)
	s.calls[limit.index].Add(-1)
}

// Calls returns the number of open calls, including streams.
func (s *Session) Calls() (calls int64) {
	for i := range s.calls {
		if i != s.gateway.Limits.HTTP2.index { // the calls that these requests make are counted already
			calls += s.calls[i].Load()
		}
	}
	return calls
}

// Unsent returns the bytes of the large responses that wait for the client.
func (s *Session) Unsent() (bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for r := range s.unsent {
		bytes += r.bytes
	}
	return bytes
}
