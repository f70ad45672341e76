package certs

import (
	"crypto/tls"
	"crypto/x509"
	"maps"
	"sync"
	"weak"
)

// etcd checks a revocation list only in the handshake, so a revoked client keeps its watches, and a revoked member its
// raft streams, for as long as their connections last. Here Poll checks every open connection against each new list.
// Only the list counts: a certificate that has expired or was renewed, or whose CA was removed, closes nothing.

// openConns are the connections with a certificate. Their owners close the sockets below them without telling
// the Set, so the pointers are weak, and an entry goes once its connection has been collected.
type openConns struct {
	mu    sync.Mutex
	conns map[weak.Pointer[tls.Conn]]openConn
}

type openConn struct {
	port Port
	// leaf is the certificate of the other end.
	leaf *x509.Certificate
	// passed is the list of the last check. It is nil at first, because a reload may have overtaken the handshake.
	passed *material
}

func (o *openConns) add(conn *tls.Conn, port Port, leaf *x509.Certificate) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.conns == nil {
		o.conns = map[weak.Pointer[tls.Conn]]openConn{}
	}
	o.conns[weak.Make(conn)] = openConn{port: port, leaf: leaf}
}

func (o *openConns) certificates() (leaves []*x509.Certificate) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, c := range o.conns {
		leaves = append(leaves, c.leaf)
	}
	return leaves
}

// takeUnchecked returns the connections that have not been checked against list, and counts them as checked.
func (o *openConns) takeUnchecked(list *material) map[*tls.Conn]Port {
	o.mu.Lock()
	defer o.mu.Unlock()
	maps.DeleteFunc(o.conns, func(key weak.Pointer[tls.Conn], _ openConn) bool { return key.Value() == nil })
	unchecked := map[*tls.Conn]Port{}
	for key, c := range o.conns {
		if conn := key.Value(); conn != nil && c.passed != list {
			unchecked[conn] = c.port
			o.conns[key] = openConn{c.port, c.leaf, list}
		}
	}
	return unchecked
}

// closeRevoked closes the sockets directly, because a TLS alert could wait for a client that does not read.
func (s *Set) closeRevoked() {
	for conn, port := range s.open.takeUnchecked(s.crl.loaded()) {
		if r := s.checkRevocation(conn.ConnectionState()); r != nil && conn.NetConn().Close() == nil {
			s.monitor.reject(port, conn, r)
		}
	}
}
