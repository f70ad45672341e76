package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"
	"weak"

	"troupe/proto"
)

// etcd checks a certificate only in the handshake, so a revoked client keeps its watches, and a revoked member its raft
// streams, for as long as their connections last. Here Poll checks every open connection against each new list and
// bundle. A certificate that has expired or was renewed closes nothing.
//
// A revoked certificate's connections are closed at once. Those of a removed CA are not: at the last step of an
// ordinary rotation that is nearly all connections, and their owners have new certificates. So they are asked to
// reconnect, which fails no request, and are closed after reconnectGrace.

// reconnectGrace is how long the requests on a removed CA's connection have to finish.
const reconnectGrace = 5 * time.Second

var errCARemoved = errors.New("the connection was opened with a certificate whose CA is no longer trusted")

// Reconnecter is a socket whose protocol can move the client to a new connection.
type Reconnecter interface {
	// AskToReconnect does not wait, and may be called again.
	AskToReconnect()
}

// openConns are the connections with a certificate. Their owners close the sockets below them without telling
// the Set, so the pointers are weak, and an entry goes once its connection has been collected.
type openConns struct {
	mu    sync.Mutex
	conns map[weak.Pointer[tls.Conn]]*openConn
	// checking is held while they are checked.
	checking sync.Mutex
	// warnedStranded is what stranded has last warned of. checking guards it.
	warnedStranded strandedFiles
}

type openConn struct {
	port Port
	// leaf is the certificate of the other end.
	leaf *x509.Certificate
	// opening is this member's end.
	opening opening

	// openConns.checking guards the rest.

	// passed is empty at first, because a reload may have overtaken the handshake.
	passed rules
	// asked is when it was first asked to reconnect, or zero.
	asked time.Time
}

// rules is what a connection is checked against.
type rules struct {
	revoked *inForce
	trust   *trust
	shared  *proto.Revocations
}

func (o *openConns) add(conn *tls.Conn, c *openConn) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.conns == nil {
		o.conns = map[weak.Pointer[tls.Conn]]*openConn{}
	}
	o.conns[weak.Make(conn)] = c
}

func (o *openConns) certificates() (leaves []*x509.Certificate) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, c := range o.conns {
		leaves = append(leaves, c.leaf)
	}
	return leaves
}

// openings returns the distinct openings of the connections.
func (o *openConns) openings() map[opening]bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	all := map[opening]bool{}
	for _, c := range o.conns {
		all[c.opening] = true
	}
	return all
}

// unchecked returns the connections that have not passed these rules.
func (o *openConns) unchecked(current rules) map[*tls.Conn]*openConn {
	o.mu.Lock()
	defer o.mu.Unlock()
	maps.DeleteFunc(o.conns, func(key weak.Pointer[tls.Conn], _ *openConn) bool { return key.Value() == nil })
	unchecked := map[*tls.Conn]*openConn{}
	for key, c := range o.conns {
		if conn := key.Value(); conn != nil && c.passed != current {
			unchecked[conn] = c
		}
	}
	return unchecked
}

// checkOpen ends the connections that the lists or the bundle no longer admit.
func (s *Set) checkOpen(now time.Time) {
	s.open.checking.Lock()
	defer s.open.checking.Unlock()
	current := rules{s.revoked.Load(), s.trust.Load(), s.sharedRevocations()}
	stranded := sync.OnceValue(func() bool { return s.stranded(current.trust) })
	for conn, c := range s.open.unchecked(current) {
		state := conn.ConnectionState()
		refusal := s.checkRevocation(state)
		switch {
		case refusal != nil:
		case current.trust.admits(state):
			c.asked = time.Time{}
		case stranded():
			continue
		case c.asked.IsZero() || now.Sub(c.asked) < reconnectGrace:
			c.askToReconnect(conn, now)
			continue
		default:
			refusal = &rejection{ruleTrustedCA, c.leaf, errCARemoved}
		}
		c.passed = current
		// The socket is closed directly, because a TLS alert could wait for a client that does not read.
		if refusal != nil && conn.NetConn().Close() == nil {
			s.monitor.reject(c.port, conn, refusal)
		}
	}
}

// askToReconnect ends a peer's connection in the direction of its requests. The member that serves it then closes it
// after what it is writing, and the one that has dialed reads to the end, so no raft message is lost.
func (c *openConn) askToReconnect(conn *tls.Conn, now time.Time) {
	first := c.asked.IsZero()
	if first {
		c.asked = now
	}
	switch socket := conn.NetConn().(type) {
	case Reconnecter:
		socket.AskToReconnect()
	case interface{ CloseRead() error }:
		if c.port != peerDial {
			_ = socket.CloseRead() // it fails if the connection has ended
			return
		}
	}
	if c.port == peerDial && first {
		go func() { _ = conn.CloseWrite() }() // it waits for a write in progress, at most until the socket is closed
	}
}

// admits reports whether the CA of an open connection is still trusted. It is true if no bundle has verified it.
func (t *trust) admits(state tls.ConnectionState) bool {
	stays := func(c *x509.Certificate) bool { return !t.lacks(c) }
	return t == nil || len(state.VerifiedChains) == 0 ||
		slices.ContainsFunc(slices.Concat(state.VerifiedChains...), stays) ||
		t.verifies(state.PeerCertificates) // as when a root has taken the place of its intermediate
}

// verifies takes a leaf and its intermediates.
func (t *trust) verifies(presented []*x509.Certificate) bool { return len(t.chains(presented)) > 0 }

// chains returns the chains from a leaf through its intermediates to a trusted CA, for any key usage.
func (t *trust) chains(presented []*x509.Certificate) [][]*x509.Certificate {
	options := x509.VerifyOptions{Roots: t.pool, Intermediates: x509.NewCertPool(),
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
	for _, c := range presented[1:] {
		options.Intermediates.AddCert(c)
	}
	chains, _ := presented[0].Verify(options) // there are none after an error
	return chains
}
