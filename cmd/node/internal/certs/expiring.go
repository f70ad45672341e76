package certs

import (
	"crypto/x509"
	"maps"
	"sync"
	"time"
)

// A member never sees the files of its clients, only the certificates with which they connect. It counts those that
// are in the last tenth of their life. /metrics needs no login, so only the server log says whose they are.
const (
	lastPartOfLife = 10
	// expiringMemory keeps a client in the count between its connections, as that of an hourly job.
	expiringMemory = 2 * time.Hour
	expiringMax    = 1024
)

// expiringClients has the time at which each such certificate was last in use.
type expiringClients struct {
	mu   sync.Mutex
	seen map[issued]time.Time
}

type issued struct{ issuer, serial string }

// note records that a certificate is in use, and reports whether it is expiring and was not known as such. One that has
// expired can only be that of an old connection, whose client may long have a new one.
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

// count forgets the certificates that are no longer in use.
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

// checkClients looks at the open connections too, because one may last for months after its handshake.
func (s *Set) checkClients(now time.Time) {
	if s.cfg.Side != Client || !s.HasFiles() {
		return
	}
	for _, c := range s.open.certificates() {
		s.noteClient(c, now)
	}
	s.monitor.expiringClients.WithLabelValues().Set(float64(s.expiring.count(now)))
}
