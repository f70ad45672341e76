package clustertest

import (
	"errors"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"

	"troupe/integration/harness"
)

// Refuse makes a member look dead to the given peers, by default to all, until Heal. Its peer URL refuses every new
// connection, whoever dials. Its connections with those peers are closed in both directions, as are the ones it opens
// to them later. Streams with other peers keep working. A member cut off from all peers does not count as live.
func (c *Cluster) Refuse(m *Member, peers ...*Member) {
	c.requireProxies()
	m.proxy.stopListening()
	c.disconnect(m, peers)
}

// AcceptAndClose is Refuse for all peers, except that the peer URL accepts each connection and closes it at once, like
// a load balancer without a backend.
func (c *Cluster) AcceptAndClose(m *Member) {
	c.requireProxies()
	m.proxy.closing.Store(true)
	c.disconnect(m, nil)
}

func (c *Cluster) requireProxies() {
	if !c.options.Partitions {
		panic("clustertest: Options.Partitions is not set")
	}
}

func (c *Cluster) disconnect(m *Member, peers []*Member) {
	if len(peers) == 0 {
		peers, m.isolated = c.Others(m), true
	}
	m.proxy.server.SetKeepAlivesEnabled(false) // closes the idle connections
	n := c.network
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, peer := range peers {
		n.broken[link{m, peer}], n.broken[link{peer, m}] = true, true
	}
	for call := range n.calls {
		if slices.ContainsFunc(n.brokenTo(call.target), call.isSender) {
			call.abort()
		}
	}
}

// peerCall is a request in flight through a proxy.
type peerCall struct {
	target   *Member
	isSender func(identity) bool
	abort    func()
}

// admit registers a call, and reports whether its link works. Finding the sender can take a slow search of /proc, which
// under mu would stall the streams of all members.
func (n *network) admit(call *peerCall) bool {
	n.mu.Lock()
	n.calls[call] = true
	senders := n.brokenTo(call.target)
	n.mu.Unlock()
	return !slices.ContainsFunc(senders, call.isSender)
}

func (n *network) forget(call *peerCall) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.calls, call)
}

// brokenTo returns the members whose link to target is broken. It must be called with mu held.
func (n *network) brokenTo(target *Member) (senders []identity) {
	for l := range n.broken {
		if l.to == target {
			senders = append(senders, n.members[l.from])
		}
	}
	return senders
}

// proxyPort is the listening side of a proxy. Its address stays reserved while it refuses connections.
type proxyPort struct {
	t        testing.TB
	address  string
	server   *http.Server
	listener net.Listener // nil while connections are refused
	closing  atomic.Bool
}

// open makes the port serve normally.
func (p *proxyPort) open() {
	p.closing.Store(false)
	p.server.SetKeepAlivesEnabled(true)
	if p.listener != nil {
		return
	}
	// A child process of a parallel test holds a copy of the old socket between its fork and its exec.
	harness.Eventually(p.t, Timeout, "listen on "+p.address, func() (err error) {
		p.listener, err = net.Listen("tcp", p.address)
		return err
	})
	listener := closingListener{p.listener, &p.closing}
	go func() { _ = p.server.Serve(listener) }()
}

// stopListening returns once the port refuses connections.
func (p *proxyPort) stopListening() {
	if p.listener == nil {
		return
	}
	_ = p.listener.Close()
	p.listener = nil
	harness.Eventually(p.t, Timeout, "close "+p.address, func() error {
		conn, err := net.Dial("tcp", p.address)
		if err == nil {
			return errors.Join(errors.New("it still accepts connections"), conn.Close())
		}
		return unless(err, syscall.ECONNREFUSED)
	})
}

// closingListener closes the connections that it accepts while closing is set.
type closingListener struct {
	net.Listener
	closing *atomic.Bool
}

func (l closingListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil || !l.closing.Load() {
			return conn, err
		}
		_ = conn.Close()
	}
}
