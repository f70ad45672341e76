package admission

import (
	"crypto/tls"
	"net"

	"troupe/gateway/internal/fair"
)

// localClient is the client name for calls that have no connection, or that arrive on a Unix socket.
const localClient = "local"

// ClientName returns the name of the client that a call on this connection is attributed to. That is user, if user is
// not empty. Otherwise it is the common name of the connection's verified certificate, or failing that the connection's
// IP address. A call without either, as on a Unix socket, is attributed to "local".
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

// Caller returns the fair.Caller that the gates charge for a call by user on this connection.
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
