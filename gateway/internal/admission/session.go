package admission

import (
	"context"
	"net"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc/peer"

	"troupe/gateway/conn"
	"troupe/gateway/internal/fair"
)

// Client is the connection of a session. *conn.Conn implements it.
type Client interface {
	RemoteAddr() net.Addr
	Output() conn.Output
	Kept() bool
	// Keep tries again to make the connection a kept one, which cannot be evicted (see conn.Budget). It fails if the
	// connection is closed.
	Keep() error
	Kind() *conn.Kind
	// Close closes the connection, and must cause a call of Session.Closed.
	Close() error
}

// Session tracks the calls and the memory that one connection holds. It implements conn.Session.
type Session struct {
	gateway                     *Gateway
	client                      Client
	calls                       [callKinds]atomic.Int64
	reserved                    [callKinds]atomic.Int64 // how many of calls were admitted through the reserve
	streams                     atomic.Int64
	requestBytes, responseBytes atomic.Int64 // the total size of the session's reservations; written under mu
	announced                   atomic.Int64 // bytes that uploads have announced, but that are not charged yet
	uploaded                    atomic.Int64 // when any upload last made progress, as a value of uploads.now
	fair                        fair.Connection
	name                        atomic.Pointer[string] // caches the client name from the certificate or the address

	mu     sync.Mutex
	unsent map[*Reservation]struct{}                   // responses not yet sent to the client; nil once closed
	ends   map[context.Context]context.CancelCauseFunc // the cancel function of each open stream
	lists  *listRound                                  // nil before the first large Range response
}

// Open starts the session of a connection. The connection's conn.Session must be the result, or embed it.
func (g *Gateway) Open(client Client) *Session {
	s := g.newSession(client)
	g.connections.Add(1)
	g.pool.chargeCall(connectionBytes)
	g.send(opened{s})
	return s
}

func (g *Gateway) newSession(client Client) *Session {
	return &Session{gateway: g, client: client, unsent: make(map[*Reservation]struct{})}
}

// SessionHolder is a context that may hold its Session directly, which saves a search through its parent contexts.
type SessionHolder interface{ KnownSession() *Session }

// Session returns the session of a call. All calls without a connection share one session, which is never evicted.
func (g *Gateway) Session(call context.Context) *Session {
	if holder, ok := call.(SessionHolder); ok && holder.KnownSession() != nil {
		return holder.KnownSession()
	}
	if p, ok := peer.FromContext(call); ok {
		if c := conn.At(p.Addr); c != nil {
			return c.Session.(interface{ self() *Session }).self()
		}
	}
	return g.local
}

func (s *Session) self() *Session { return s }

// Closed implements conn.Session. It releases the memory of the session's unsent responses itself, because grpc-go does
// not free the buffers that are queued on a broken connection.
func (s *Session) Closed() {
	s.mu.Lock()
	for r := range s.unsent {
		r.resize(0, 0)
	}
	s.unsent = nil
	s.mu.Unlock()
	s.fair.Close()
	s.gateway.connections.Add(-1)
	s.gateway.pool.chargeCall(-connectionBytes)
	s.gateway.send(closed{s})
}

// AwaitCollection calls Gateway.AwaitCollection.
func (s *Session) AwaitCollection() { s.gateway.AwaitCollection() }

// Crowded implements conn.Session.
func (s *Session) Crowded() bool { return s.gateway.pool.free() < s.gateway.pool.capacity.Load()/2 }

// Reservation returns an empty reservation for a request.
func (s *Session) Reservation(kind Kind) Reservation { return Reservation{session: s, kind: kind} }

// Enter admits a new call of the given kind, and charges its fixed cost. It fails with ErrTooManyCalls, or with
// context.Canceled if the client has closed its connection. On success, the caller must call Leave.
func (s *Session) Enter(limit *Limit) error {
	g := s.gateway
	// Vital calls do not need a kept connection. Logins count as vital, because an operator may have to log in first.
	vital := limit.rank >= leaseRank || limit == &g.Limits.Logins
	if !vital && s.client != nil && !s.client.Kept() {
		g.findSpace(g.affordsConnection)
		if s.client.Keep() != nil {
			return context.Canceled
		}
		if !s.client.Kept() {
			g.pool.noteRefusal()
			g.reject(kindName(s.client.Kind()), g.connectionsBound())
			return ErrTooManyCalls
		}
	}
	return s.Charge(limit)
}

// Charge is like Enter, but does not require the connection to be kept (see conn.Budget). It is for HTTP requests,
// which may be health probes.
func (s *Session) Charge(limit *Limit) error {
	p := &s.gateway.pool
	limit.open.Add(1)
	p.chargeCall(limit.cost)
	held := s.calls[limit.index].Add(1) * limit.cost
	if s.gateway.findSpace(func() bool { return p.affordsCalls(held) || s.useReserve(limit, held) }) {
		return nil
	}
	s.uncharge(limit)
	p.noteRefusal()
	limit.Reject()
	return ErrTooManyCalls
}

func (s *Session) useReserve(limit *Limit, held int64) bool {
	if !s.gateway.pool.takeReserve(limit.cost, held, limit.rank) {
		return false
	}
	s.reserved[limit.index].Add(1)
	return true
}

// Leave undoes Enter or Charge. A call that does not fit into the pool may be admitted through the reserve, a small
// amount of extra memory. If the connection has such calls of this kind, Leave returns one call's cost to the reserve,
// no matter which call has ended.
func (s *Session) Leave(limit *Limit) {
	s.uncharge(limit)
	reserved := &s.reserved[limit.index]
	for n := reserved.Load(); n > 0; n = reserved.Load() {
		if reserved.CompareAndSwap(n, n-1) {
			s.gateway.pool.reserved.Add(-limit.cost)
			return
		}
	}
}

func (s *Session) uncharge(limit *Limit) {
	limit.open.Add(-1)
	s.calls[limit.index].Add(-1)
	s.gateway.pool.chargeCall(-limit.cost)
}

// Calls returns the number of open calls, including streams.
func (s *Session) Calls() (calls int64) {
	for i := range s.calls {
		if i != s.gateway.Limits.HTTP2.index { // an HTTP/2 request's call is already counted under its own kind
			calls += s.calls[i].Load()
		}
	}
	return calls
}

// Unsent returns the total size of the large responses that have not been sent to the client yet.
func (s *Session) Unsent() (bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for r := range s.unsent {
		bytes += r.bytes
	}
	return bytes
}
