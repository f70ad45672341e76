package admission

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"net"
	"testing"
)

type namedClient struct {
	Client
	addr  net.Addr
	state *tls.ConnectionState
}

func (c namedClient) RemoteAddr() net.Addr      { return c.addr }
func (c namedClient) TLS() *tls.ConnectionState { return c.state }

func TestClientName_IsTheUserThenTheCertificateThenTheAddress(t *testing.T) {
	addr := &net.TCPAddr{IP: net.IPv6loopback, Port: 4711}
	chain := []*x509.Certificate{{Subject: pkix.Name{CommonName: "kube-apiserver"}}}
	verified := &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{chain}}
	for _, c := range []struct {
		client     Client
		user, want string
	}{
		{namedClient{addr: addr, state: verified}, "app", "app"},
		{namedClient{addr: addr, state: verified}, "", "kube-apiserver"},
		{namedClient{addr: addr, state: &tls.ConnectionState{PeerCertificates: chain}}, "", "::1"},
		{namedClient{addr: addr}, "", "::1"},
		{namedClient{addr: &net.UnixAddr{Name: "@"}}, "", "local"},
		{nil, "", "local"},
	} {
		if got := (&Session{client: c.client}).ClientName(c.user); got != c.want {
			t.Errorf("%q, want %q", got, c.want)
		}
	}
}
