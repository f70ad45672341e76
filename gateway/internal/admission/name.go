package admission

import (
	"crypto/tls"
	"net"

	"troupe/gateway/internal/fair"
)

// localClient is the client of calls without a connection, or on a Unix socket.
const localClient = "local"

// ClientName returns the client that a call of this connection counts for: its user, which may be empty, else the
// common name of its verified certificate, else its IP address.
func (s *Session) ClientName(user string) string {
	if user != "" {
		return user
	}
	if known := s.name.Load(); known != nil {
		return *known
	}
	name := nameOf(s.client)
	s.name.Store(&name)
	return name
}

// Caller returns whom the gates charge for a call of this connection.
func (s *Session) Caller(user string) fair.Caller {
	return fair.Caller{Client: s.ClientName(user), Connection: &s.fair}
}

func nameOf(client Client) string {
	if client == nil {
		return localClient
	}
	if secure, ok := client.(interface{ TLS() *tls.ConnectionState }); ok {
		if state := secure.TLS(); state != nil && len(state.VerifiedChains) > 0 {
			if name := state.VerifiedChains[0][0].Subject.CommonName; name != "" {
				return name
			}
		}
	}
	if host, _, err := net.SplitHostPort(client.RemoteAddr().String()); err == nil && host != "" {
		return host
	}
	return localClient
}
