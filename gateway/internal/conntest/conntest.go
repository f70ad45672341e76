// Package conntest provides sockets and mutual TLS for tests.
package conntest

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"net"
	"testing"
	"time"
)

// CommonName is the subject of the certificate that both sides present.
const CommonName = "conntest"

// Listen returns a loopback listener that is closed with the test.
func Listen(t testing.TB) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// Dial returns a connection with a deadline of one minute that is closed with the test.
func Dial(t testing.TB, addr string) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	return c
}

// Pair returns both ends of a TCP connection.
func Pair(t testing.TB) (accepted, client net.Conn) {
	t.Helper()
	l := Listen(t)
	client = Dial(t, l.Addr().String())
	accepted, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = accepted.Close() })
	return accepted, client
}

// TLS is mutual TLS with one self-signed certificate for 127.0.0.1.
type TLS struct {
	cert  tls.Certificate
	roots *x509.CertPool
}

// NewTLS generates the certificate.
func NewTLS(t testing.TB) *TLS {
	t.Helper()
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{Subject: pkix.Name{CommonName: CommonName}, NotAfter: time.Now().Add(time.Hour),
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AddCert(leaf)
	return &TLS{cert: tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, roots: roots}
}

// Config returns a configuration for either side that offers the given protocols.
func (s *TLS) Config(alpn ...string) *tls.Config {
	return &tls.Config{Certificates: []tls.Certificate{s.cert}, RootCAs: s.roots, ClientCAs: s.roots,
		ClientAuth: tls.RequireAndVerifyClientCert, ServerName: "127.0.0.1", NextProtos: alpn}
}

// Handshake runs the server's side of a handshake.
func (s *TLS) Handshake(ctx context.Context, c net.Conn, alpn func([]string) []string) (*tls.Conn, error) {
	secured := tls.Server(c, &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		return s.Config(alpn(hello.SupportedProtos)...), nil
	}})
	if err := secured.HandshakeContext(ctx); err != nil {
		_ = c.Close()
		return nil, err
	}
	return secured, nil
}
