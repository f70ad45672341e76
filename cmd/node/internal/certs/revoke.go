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

// etcd checks a certificate only during the handshake. So a revoked client keeps its watches, and a revoked member
// keeps its raft streams, for as long as their connections last. In troupe, Poll checks every open connection again
// whenever the revocations or the CA bundle change. The expiry or the renewal of a certificate closes no connection.
//
// The connections of a revoked certificate are closed by that check. The connections whose CA is no longer trusted are
// not closed immediately. At the last step of an ordinary CA rotation, that would hit nearly all connections, although
// their owners already have new certificates. So those owners are first asked to reconnect, which fails no request, and
// their connections are closed after reconnectGrace. The exception is peer connections that the member could not open
// again (see stranded.go).

// reconnectGrace is how long the requests on a connection have to finish after the connection's CA was removed.
const reconnectGrace = 5 * time.Second

var errCARemoved = errors.New("the connection was opened with a certificate whose CA is no longer trusted")

// Reconnecter is a socket whose protocol can move the client to a new connection.
type Reconnecter interface {
	// AskToReconnect asks the client to move to a new connection. It does not block, and may be called repeatedly.
	AskToReconnect()
}

// openConns tracks the open connections whose other end has presented a certificate. The owner of a connection closes
// the underlying socket without notifying the Set. So the map holds weak pointers, and an entry is dropped once its
// connection has been garbage collected.
type openConns struct {
	mu    sync.Mutex
	conns map[weak.Pointer[tls.Conn]]*openConn
	// checking is held while checkOpen checks the connections.
	checking sync.Mutex
	// warnedStranded holds the files for which Set.stranded has last logged its warning. It is guarded by checking.
	warnedStranded strandedFiles
}

type openConn struct {
	port Port
	// leaf is the certificate of the other end.
	leaf *x509.Certificate
	// opening records the key pairs and the address that this member had at the handshake.
	opening opening

	// The remaining fields are guarded by openConns.checking.

	// passed holds the revocations and trusted CAs against which the connection was last checked. It is zero for a new
	// connection, so that the next Poll checks the connection again: the files may have been reloaded during the
	// handshake.
	passed rules
	// asked is the time at which the connection was first asked to reconnect, or zero.
	asked time.Time
}

// rules holds the revocations and the trusted CAs against which an open connection is checked.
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

// openings returns the distinct values of openConn.opening among the open connections.
func (o *openConns) openings() map[opening]bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	all := map[opening]bool{}
	for _, c := range o.conns {
		all[c.opening] = true
	}
	return all
}

// unchecked returns the open connections that have not been checked against the current rules. It also drops the
// entries of connections that have been garbage collected.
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

// checkOpen ends the open connections whose certificate has been revoked, or whose CA is no longer trusted.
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
		// Close the underlying socket, and not the tls.Conn. Closing the tls.Conn sends a TLS alert, which could block if the
		// client does not read.
		if refusal != nil && conn.NetConn().Close() == nil {
			s.monitor.reject(c.port, conn, refusal)
		}
	}
}

// askToReconnect asks for conn to be replaced by a new connection, without failing a request. If the socket is a
// Reconnecter, askToReconnect uses the socket's own protocol.
//
// A peer connection is instead half-closed, in the direction from the dialing member to the serving member. The serving
// member then finishes what it is writing and closes the connection, and the dialing member reads to the end. So no
// raft message is lost.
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
			_ = socket.CloseRead() // fails if the connection has already ended
			return
		}
	}
	if c.port == peerDial && first {
		// CloseWrite runs in a goroutine because it waits for a write in progress, at most until the socket is closed.
		go func() { _ = conn.CloseWrite() }()
	}
}

// admits reports whether the CA of an open connection is still trusted. It also returns true if the connection's
// certificate was never verified against a CA bundle.
func (t *trust) admits(state tls.ConnectionState) bool {
	stays := func(c *x509.Certificate) bool { return !t.lacks(c) }
	return t == nil || len(state.VerifiedChains) == 0 ||
		slices.ContainsFunc(slices.Concat(state.VerifiedChains...), stays) ||
		t.verifies(state.PeerCertificates) // for example, the bundle now has the root instead of the intermediate CA
}

// verifies reports whether a trusted CA verifies presented, which is a leaf certificate followed by its intermediates.
func (t *trust) verifies(presented []*x509.Certificate) bool { return len(t.chains(presented)) > 0 }

// chains returns the chains from a leaf through its intermediates to a trusted CA, for any key usage.
func (t *trust) chains(presented []*x509.Certificate) [][]*x509.Certificate {
	options := x509.VerifyOptions{Roots: t.pool, Intermediates: x509.NewCertPool(),
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
	for _, c := range presented[1:] {
		options.Intermediates.AddCert(c)
	}
	chains, _ := presented[0].Verify(options) // chains is empty after an error
	return chains
}
