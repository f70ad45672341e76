package certs

import (
	"crypto/tls"
	"runtime"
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

	next := issue(t, nil)
	write(t, cfg.TrustedCAFile, next.certPEM)
	write(t, cfg.CRLFile, revoke(t, next))
	m.Poll(time.Now().AddDate(2, 0, 0))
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
