package certs

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"runtime"
	"slices"
	"testing"
	"time"
)

// link returns both ends of an open connection.
func link(t *testing.T, from, to *member) (dialed, accepted *tls.Conn) {
	t.Helper()
	client, server := socketPair(t)
	result := make(chan *tls.Conn, 1)
	go func() {
		conn, _ := to.NewAcceptor(PeerPort).Handshake(t.Context(), server, nil)
		result <- conn
	}()
	dialed, err := from.Connect(t.Context(), client, "127.0.0.1")
	must(t, err)
	if accepted = <-result; accepted == nil {
		t.Fatal("the connection was refused")
	}
	return dialed, accepted
}

func isOpen(conn *tls.Conn) bool {
	_, err := conn.Write([]byte{0})
	return err == nil
}

func TestPoll_ClosesOnlyRevokedConnections(t *testing.T) {
	ca := issue(t, nil)
	leaked := issue(t, ca)
	cfg := configFor(t, issue(t, ca), ca)
	m, thief, friend := load(t, cfg), load(t, configFor(t, leaked, ca)), load(t, configFor(t, issue(t, ca), ca))
	_, fromThief := link(t, thief, m)
	toThief, _ := link(t, m, thief)
	_, fromFriend := link(t, friend, m)
	toFriend, _ := link(t, m, friend)
	m.Poll(time.Now())

	write(t, cfg.CRLFile, revoke(t, ca, leaked))
	m.wantAccept(t, ClientPort, friend, "") // this handshake loads the list before Poll does
	m.Poll(time.Now())
	if isOpen(fromThief) || isOpen(toThief) {
		t.Error("a connection of the revoked certificate is open")
	}
	m.wantLog(t, 2, `"rule":"crl"`)

	write(t, cfg.TrustedCAFile, slices.Concat(issue(t, nil).certPEM, ca.certPEM))
	m.Poll(time.Now().AddDate(2, 0, 0)) // the certificates have expired by then
	m.Poll(time.Now().AddDate(3, 0, 0))
	if !isOpen(fromFriend) || !isOpen(toFriend) {
		t.Error("a connection was closed without a revocation")
	}
}

func TestPoll_ForgetsEndedConnections(t *testing.T) {
	ca := issue(t, nil)
	m := load(t, configFor(t, issue(t, ca), ca))
	link(t, m, m)
	for deadline := time.Now().Add(time.Minute); len(m.open.conns) > 0; m.Poll(time.Now()) {
		if time.Now().After(deadline) {
			t.Fatalf("%d connections are still listed", len(m.open.conns))
		}
		runtime.GC()
	}
}

// clientSocket counts how often its client is asked to reconnect.
type clientSocket struct {
	net.Conn
	asked int
}

func (c *clientSocket) AskToReconnect() { c.asked++ }

func linkClient(t *testing.T, from, to *member) (*tls.Conn, *clientSocket) {
	t.Helper()
	client, server := socketPair(t)
	go func() { _, _ = from.Connect(t.Context(), client, "127.0.0.1") }()
	socket := &clientSocket{Conn: server}
	conn, err := to.NewAcceptor(ClientPort).Handshake(t.Context(), socket, nil)
	must(t, err)
	return conn, socket
}

func TestPoll_EndsTheConnectionsOfARemovedCA(t *testing.T) {
	old, next := issue(t, nil), issue(t, nil)
	both := slices.Concat(old.certPEM, next.certPEM)
	type step struct {
		after       time.Duration
		bundle      []byte
		asked, open bool
	}
	for name, steps := range map[string][]step{
		"withdrawn": {{0, both, false, true}, {0, next.certPEM, true, true},
			{reconnectGrace - 1, next.certPEM, true, true}, {reconnectGrace, next.certPEM, false, false}},
		"replaced": {{0, next.certPEM, false, true}, {replacedCAGrace, next.certPEM, true, true},
			{replacedCAGrace + reconnectGrace, next.certPEM, false, false}},
		"half written": {{0, both, false, true}, {0, next.certPEM, true, true}, {reconnectGrace, both, false, true},
			{time.Minute, next.certPEM, true, true}},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := configFor(t, issue(t, old), old)
			cfg.Side = Client
			m, began := load(t, cfg), time.Now()
			conn, socket := linkClient(t, load(t, configFor(t, issue(t, old), old)), m)
			for i, step := range steps {
				write(t, cfg.TrustedCAFile, step.bundle)
				socket.asked = 0
				m.Poll(began.Add(step.after))
				if asked, open := socket.asked > 0, isOpen(conn); asked != step.asked || open != step.open {
					t.Errorf("step %d: asked to reconnect: %t, open: %t", i, asked, open)
				}
			}
		})
	}
}

func TestPoll_KeepsAConnectionWhoseRootReplacesItsIntermediate(t *testing.T) {
	root := issue(t, nil)
	intermediate := issue(t, root, asCA("intermediate"))
	leaf := issue(t, intermediate)
	leaf.certPEM = slices.Concat(leaf.certPEM, intermediate.certPEM)
	m := load(t, configFor(t, issue(t, root), intermediate))
	conn, socket := linkClient(t, load(t, configFor(t, leaf, root)), m)
	write(t, m.cfg.TrustedCAFile, root.certPEM)
	for hours := range time.Duration(4) {
		m.Poll(time.Now().Add(hours * time.Hour))
	}
	if socket.asked > 0 || !isOpen(conn) {
		t.Error("the connection was ended")
	}
}

func asCA(name string) edit {
	return func(c *x509.Certificate) {
		c.Subject.CommonName = name
		c.IsCA, c.BasicConstraintsValid, c.KeyUsage = true, true, x509.KeyUsageCertSign|x509.KeyUsageCRLSign
	}
}

func TestPoll_APeerReadsARemovedCAsStreamToItsEnd(t *testing.T) {
	old, next := issue(t, nil), issue(t, nil)
	m, peer := load(t, configFor(t, issue(t, old), old)), load(t, configFor(t, issue(t, old), old))
	reader, writer := link(t, m, peer)
	otherReader, otherWriter := link(t, peer, m)
	write(t, m.cfg.TrustedCAFile, next.certPEM)
	for hours := range time.Duration(4) {
		m.Poll(time.Now().Add(hours * time.Hour))
	}
	if !isOpen(reader) || !isOpen(otherWriter) {
		t.Fatal("a member that could not reconnect has ended its connections")
	}
	m.wantLog(t, 1, "the certificate is not trusted")

	renewed := issue(t, next)
	write(t, m.cfg.CertFile, renewed.certPEM)
	write(t, m.cfg.KeyFile, renewed.keyPEM)
	m.Poll(time.Now())
	for writer, reader := range map[*tls.Conn]*tls.Conn{writer: reader, otherWriter: otherReader} {
		must(t, writer.SetDeadline(time.Now().Add(time.Minute)))
		_, err := io.ReadAll(writer)
		must(t, err)
		_, err = writer.Write([]byte("last"))
		must(t, err)
		must(t, writer.NetConn().Close())
		if got, err := io.ReadAll(reader); len(got) < 4 || string(got[len(got)-4:]) != "last" {
			t.Errorf("the stream ends with %q, %v", got, err)
		}
	}
}
