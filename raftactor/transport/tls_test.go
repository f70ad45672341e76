package transport

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/raftactor/transport/internal/codec"
)

// testTLS is a Handshaker and a Connector that trusts only its own certificate.
type testTLS struct {
	pair  tls.Certificate
	roots *x509.CertPool
}

func newTestTLS(t *testing.T) testTLS {
	t.Helper()
	public, private, err := ed25519.GenerateKey(rand.Reader)
	must(t, err)
	c := &x509.Certificate{DNSNames: []string{"peer"}, IPAddresses: []net.IP{{127, 0, 0, 1}},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, c, c, public, private)
	must(t, err)
	c, err = x509.ParseCertificate(der)
	must(t, err)
	roots := x509.NewCertPool()
	roots.AddCert(c)
	return testTLS{tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}, roots}
}

func (s testTLS) Handshake(ctx context.Context, c net.Conn, alpn func([]string) []string) (*tls.Conn, error) {
	config := &tls.Config{Certificates: []tls.Certificate{s.pair}}
	if alpn != nil {
		config.NextProtos = alpn(nil)
	}
	return shakeHands(ctx, tls.Server(c, config))
}

// Connect offers h2, so that a peer port that agrees to it is noticed.
func (s testTLS) Connect(ctx context.Context, c net.Conn, host string) (*tls.Conn, error) {
	return shakeHands(ctx, tls.Client(c, &tls.Config{RootCAs: s.roots, ServerName: host, NextProtos: []string{"h2"}}))
}

func shakeHands(ctx context.Context, c *tls.Conn) (*tls.Conn, error) {
	if err := c.HandshakeContext(ctx); err != nil || c.ConnectionState().NegotiatedProtocol != "" {
		return nil, errors.Join(errors.New("handshake failed or agreed to h2"), err, c.NetConn().Close())
	}
	return c, nil
}

// serveTLS adds a listener, whose first connection stays silent, and returns its address.
func (n *node) serveTLS(t *testing.T, h Handshaker, network, address string) string {
	t.Helper()
	l, err := net.Listen(network, address)
	must(t, err)
	silent, err := net.Dial(network, l.Addr().String())
	must(t, err)
	served := make(chan error, 1)
	go func() { served <- n.ServeTLS(l, h, http.NotFoundHandler()) }()
	t.Cleanup(func() { must(t, errors.Join(n.Stop(testContext(t)), <-served, silent.Close())) })
	return l.Addr().String()
}

func TestTLSCarriesStreamsAndSnapshots(t *testing.T) {
	t.Chdir(t.TempDir())
	secure := newTestTLS(t)
	option := func(c *Config) { c.Dial.TLS, c.PeerURLs = secure, nil }
	a, b := startNode(t, 1, option), startNode(t, 2, option)
	database := strings.Repeat("d", 1<<20)
	a.store.source, a.store.size = strings.NewReader(database), int64(len(database))
	a.know(memberAt(2, "https://"+b.serveTLS(t, secure, "tcp", "127.0.0.1:0")))
	b.know(memberAt(1, "unixs://"+a.serveTLS(t, secure, "unix", "peer:2380")))
	a.waitWriter(t, 2, codec.Messages)
	a.waitReached(t, 2, true)
	a.send(message(raftpb.MsgProp, 1, 2, []byte("value")), message(raftpb.MsgSnap, 1, 2))
	if got := b.received.wait(t, 1)[0]; string(got.Entries[0].Data) != "value" {
		t.Errorf("received %v", got)
	}
	if !a.outcomes.wait(t, 1)[0] || b.store.saved.wait(t, 1)[0].database != database {
		t.Error("the snapshot did not arrive intact")
	}
}

func TestTLSFailureReturnsTheProposal(t *testing.T) {
	t.Parallel()
	for cause, connector := range map[string]Connector{"handshake failed": newTestTLS(t), "not configured": nil} {
		a, b := startNode(t, 1, func(c *Config) { c.Dial.TLS = connector }), startNode(t, 2)
		a.know(memberAt(2, "https://"+b.serveTLS(t, newTestTLS(t), "tcp", "127.0.0.1:0")))
		a.send(message(raftpb.MsgProp, 1, 2, []byte("value")))
		a.returned.wait(t, 1)
		a.waitLog(t, cause)
	}
}

// stallingConn stops reading after a number of bytes.
type stallingConn struct {
	net.Conn
	limit io.LimitedReader
}

func (c *stallingConn) Read(p []byte) (int, error) { return c.limit.Read(p) }

func TestTLSWriteToStalledPeer(t *testing.T) {
	for _, taken := range []int64{0, 1, 1500, 20_000, 70_000} {
		synctest.Test(t, func(t *testing.T) {
			secure := newTestTLS(t)
			near, far := net.Pipe()
			peer := &stallingConn{far, io.LimitedReader{R: far, N: 1 << 20}}
			decrypted := make(chan []byte, 1)
			go func() {
				defer close(decrypted)
				if conn, err := secure.Handshake(t.Context(), peer, nil); err == nil {
					peer.limit.N = taken
					data, _ := io.ReadAll(conn) // ends within a record
					decrypted <- data
				}
			}()
			conn, err := connectTLS(t.Context(), secure, near, "peer:1")
			must(t, err)
			w := &streamWriter{conn: withTimeouts(conn, 0, time.Second), encoder: codec.Encoder{Kind: codec.Messages}}
			for range 100 {
				w.add(message(raftpb.MsgProp, 1, 2, make([]byte, 1000)))
			}
			all, returned := slices.Clone(w.buffer), 0
			written, err := w.flush(func(*raftpb.Message) { returned++ })
			got := <-decrypted
			if !errors.Is(err, os.ErrDeadlineExceeded) || !bytes.Equal(got, all[:written]) ||
				returned != (len(all)-len(got))/(len(all)/100) {
				t.Errorf("wrote %d bytes (%v) and returned %d messages; the peer has %d bytes", written, err, returned, len(got))
			}
			before := time.Now()
			if err := w.conn.Close(); err != nil || !time.Now().Equal(before) {
				t.Errorf("Close advanced the fake clock by %v: %v", time.Since(before), err)
			}
		})
	}
}
