package conn

import (
	"container/list"
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"

	"troupe/gateway/internal/demux"
	"troupe/proto/rawsocket"
)

// Server serves the connections of a listener, and closes the listener when it stops. *grpc.Server and *http.Server
// satisfy it.
type Server interface {
	Serve(net.Listener) error
}

// PortConfig configures a port and names the servers for its connections. All callbacks are optional.
type PortConfig struct {
	// GRPC and HTTP serve the connections, and one of them may be nil. GRPC must use Credentials. HTTP receives
	// connections that are already decrypted, so it must accept unencrypted HTTP/2. With TLS, both servers may share one
	// connection, and so must be configured as package demux requires.
	GRPC, HTTP Server
	// Hold, if not nil, delays gRPC clients until the channel is closed. To the clients, the connection appears to be
	// still connecting.
	Hold <-chan struct{}
	// TurnAway is called for a gRPC client that should wait until the channel Hold is closed, but cannot because too many
	// connections are waiting. If it returns true, the client is disconnected. Otherwise the client is served at once.
	TurnAway func() bool
	// Accepted decides whether a new connection is served, before anything is read from it.
	Accepted func(*Conn) bool
	// Kind counts the port's connections, and GRPCKind counts them instead once they carry gRPC. Both may be nil.
	Kind, GRPCKind *Kind
	// Paused is called with the error when accepting a connection has failed temporarily.
	Paused func(error)
}

// Port accepts the connections of one listener and hands each to the server for its protocol.
type Port struct {
	cfg        PortConfig
	set        *Set
	listener   net.Listener
	tls        *TLSListener // nil without TLS
	grpc, http handoff
	pending    atomic.Int64
	evictable  list.List       // the port's evictable *Conn, oldest first; guarded by the set's lock
	ctx        context.Context // canceled by Close
	cancel     context.CancelFunc
	closeOnce  sync.Once
	draining   atomic.Bool
	// detecting is the context of protocol detection. It is canceled by Close, or shortly after Drain begins. The reads of
	// pending connections then time out.
	detecting    context.Context
	endDetection context.CancelFunc
}

// NewPort returns a port whose connections belong to the set. It serves TLS if l is a *TLSListener.
func (s *Set) NewPort(l net.Listener, cfg PortConfig) *Port {
	p := &Port{cfg: cfg, set: s, listener: l}
	p.tls, _ = l.(*TLSListener)
	p.grpc, p.http = handoff{p, make(chan net.Conn)}, handoff{p, make(chan net.Conn)}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.detecting, p.endDetection = context.WithCancel(p.ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ports = append(s.ports, p)
	return p
}

// Serve accepts connections until the listener fails, Close or Drain is called, or one of the servers stops. It returns
// an error only if the listener has failed. It always closes the listener.
func (p *Port) Serve() error {
	var wait, routes sync.WaitGroup
	defer routes.Wait()
	defer wait.Wait()
	defer p.Close()
	if p.cfg.GRPC != nil {
		wait.Go(func() { _ = p.cfg.GRPC.Serve(&p.grpc) })
	}
	if p.cfg.HTTP != nil {
		wait.Go(func() { _ = p.cfg.HTTP.Serve(&p.http) })
	}
	for {
		raw, err := p.listener.Accept()
		var temporary interface{ Temporary() bool }
		switch {
		case err == nil:
			if c := p.admit(raw); c != nil {
				routes.Go(func() { p.route(c) })
			}
		case errors.Is(p.ctx.Err(), context.Canceled):
			return nil
		case p.draining.Load():
			routes.Wait()
			return nil
		case errors.As(err, &temporary) && temporary.Temporary(): // out of file descriptors
			if p.cfg.Paused != nil {
				p.cfg.Paused(err)
			}
			time.Sleep(acceptPause)
		default:
			return err
		}
	}
}

// admit wraps an accepted socket as a pending, evictable connection. If PortConfig.Accepted rejects the connection,
// admit closes it and returns nil.
func (p *Port) admit(raw net.Conn) *pending {
	p.makeRoom()
	c := &pending{Conn: p.set.Add(rawsocket.Wrap(raw))}
	if p.cfg.Accepted != nil && !p.cfg.Accepted(c.Conn) {
		_ = c.Close()
		return nil
	}
	c.ctx, c.endDetection = context.WithCancel(p.detecting)
	grace := requestGrace
	if p.tls != nil {
		grace = tlsGrace
	}
	c.step(SetupTimeout, grace)
	p.pending.Add(1)
	p.set.mu.Lock()
	defer p.set.mu.Unlock()
	c.port, c.element = p, p.evictable.PushBack(c.Conn)
	return c
}

// route detects the protocol of a connection and hands it to its server, or closes it.
func (p *Port) route(c *pending) {
	interrupted := make(chan struct{})
	stop := context.AfterFunc(c.ctx, func() {
		_ = c.SetReadDeadline(time.Now())
		close(interrupted)
	})
	hello, err := p.detect(c)
	if !stop() {
		<-interrupted
	}
	c.endDetection()
	c.protect(requestGrace)
	p.pending.Add(-1)
	if err != nil || c.SetDeadline(time.Time{}) != nil || !p.dispatch(c.Conn, hello) {
		_ = c.Close()
	}
}

// dispatch hands the connection to the server for its protocol, through demux if it may be shared. It reports whether
// the server has taken the connection.
func (p *Port) dispatch(c *Conn, hello Hello) bool {
	c.CountAs(p.cfg.Kind)
	if !hello.shared {
		return p.hand(c, c, hello)
	}
	c.replay = c.replay[len(http2.ClientPreface):]
	return p.hand(c, demux.New(c, demux.Config{GRPCFirst: hello.GRPC, IsGRPC: isGRPCRequest,
		ServeSecond: func(second demux.Conn) bool { return p.hand(c, second, Hello{GRPC: !hello.GRPC, shared: true}) },
	}), hello)
}

// hand passes part to the server that hello selects, and reports whether the server has taken it. part is c itself, or
// that server's side of c if both servers share c.
func (p *Port) hand(c *Conn, part demux.Conn, hello Hello) bool {
	switch {
	case hello.GRPC && p.cfg.GRPC == nil, !hello.GRPC && p.cfg.HTTP == nil:
		return false
	case hello.GRPC:
		c.CountAs(p.cfg.GRPCKind)
		c.grpc.Store(true)
		g := newGRPCConn(part, c.Session)
		c.release.grpc.Store(g)
		if !p.grpc.send(g) {
			return false
		}
		select {
		case <-g.adopted:
		case <-p.ctx.Done():
		}
		return true
	case hello.shared:
		return p.http.send(part)
	default:
		return p.http.send(httpConn{c})
	}
}

// Close stops accepting, and closes the connections whose protocol is not known yet. Connections that a server has
// already taken stay open.
func (p *Port) Close() {
	p.closeOnce.Do(func() {
		p.cancel()
		_ = p.listener.Close()
	})
}

// Pending returns the number of connections whose protocol is not known yet.
func (p *Port) Pending() int { return int(p.pending.Load()) }

// handoff is the listener through which a server receives its connections.
type handoff struct {
	port  *Port
	conns chan net.Conn
}

func (h *handoff) send(c net.Conn) bool {
	select {
	case h.conns <- c:
		return true
	case <-h.port.ctx.Done():
		return false
	}
}

// Accept implements net.Listener.
func (h *handoff) Accept() (net.Conn, error) {
	select {
	case c := <-h.conns:
		return c, nil
	case <-h.port.ctx.Done():
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener. It closes the whole port.
func (h *handoff) Close() error {
	h.port.Close()
	return nil
}

// Addr implements net.Listener.
func (h *handoff) Addr() net.Addr { return h.port.listener.Addr() }
