package certs

import (
	"crypto/x509"
	"maps"
	"sync"
	"time"
)

// A member cannot read its clients' certificate files, and sees only the certificates with which clients connect. It
// counts the client certificates that are in the last tenth of their validity period, and exports that count as a
// metric. /metrics needs no login, so the owners of those certificates are named only in the server's log.
const (
	lastPartOfLife = 10
	// expiringMemory is how long a client certificate that expires soon stays in the metric of such certificates after it
	// was last in use. That keeps a client such as an hourly job counted between its connections.
	expiringMemory = 2 * time.Hour
	expiringMax    = 1024
)

// expiringClients records when each client certificate that expires soon was last in use.
type expiringClients struct {
	mu   sync.Mutex
	seen map[issued]time.Time
}

type issued struct{ issuer, serial string }

// note records that the certificate c is in use, if c is in the last tenth of its validity period. At most expiringMax
// certificates are recorded. note returns true if c was not recorded before, and has been recorded now.
//
// note ignores a certificate that has already expired. Such a certificate can only belong to an old connection, whose
// client may have got a new certificate long ago.
func (e *expiringClients) note(c *x509.Certificate, now time.Time) (first bool) {
	if left := c.NotAfter.Sub(now); left < 0 || left > c.NotAfter.Sub(c.NotBefore)/lastPartOfLife {
		return false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	key := issued{string(c.RawIssuer), serial(c)}
	_, known := e.seen[key]
	if !known && len(e.seen) == expiringMax {
		return false
	}
	if e.seen == nil {
		e.seen = map[issued]time.Time{}
	}
	e.seen[key] = now
	return !known
}

// count returns the number of expiring certificates, after it has dropped those that were not in use for
// expiringMemory.
func (e *expiringClients) count(now time.Time) int {
	e.mu.Lock()
	defer e.mu.Unlock()
	maps.DeleteFunc(e.seen, func(_ issued, seen time.Time) bool { return now.Sub(seen) > expiringMemory })
	return len(e.seen)
}

func (s *Set) noteClient(c *x509.Certificate, now time.Time) {
	if s.cfg.Side == Client && s.expiring.note(c, now) {
		describe(s.monitor.log.Warn(), c).Msg("a client's certificate expires soon")
	}
}

// checkClients updates the metric of expiring client certificates. It includes the certificates of all open
// connections, because a connection may last for months after its handshake.
func (s *Set) checkClients(now time.Time) {
	if s.cfg.Side != Client || !s.HasFiles() {
		return
	}
	for _, c := range s.open.certificates() {
		s.noteClient(c, now)
	}
	s.monitor.expiringClients.WithLabelValues().Set(float64(s.expiring.count(now)))
}
