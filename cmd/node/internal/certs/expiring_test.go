package certs

import (
	"crypto/x509"
	"math/big"
	"runtime"
	"testing"
	"time"
)

func TestExpiringClients_CountsTheLastTenthForTwoHours(t *testing.T) {
	day := func(n int) time.Time { return time.Date(2030, 1, n, 0, 0, 0, 0, time.UTC) }
	c := &x509.Certificate{SerialNumber: big.NewInt(1), NotBefore: day(0), NotAfter: day(100)}
	var e expiringClients
	if e.note(c, day(89)) || e.note(c, day(101)) || e.count(day(89)) != 0 {
		t.Error("a certificate counts before its last tenth, or after its end")
	}
	if !e.note(c, day(91)) || e.note(c, day(91)) || e.count(day(91).Add(time.Hour)) != 1 {
		t.Error("a certificate in its last tenth does not count once")
	}
	if e.count(day(92)) != 0 {
		t.Error("an unused certificate still counts")
	}
}

func TestPoll_FindsAnExpiringCertificateOnAnOldConnection(t *testing.T) {
	ca := issue(t, nil)
	cfg := configFor(t, issue(t, ca), ca)
	cfg.Side = Client
	m := load(t, cfg)
	_, accepted := link(t, load(t, configFor(t, issue(t, ca), ca)), m)
	const warning = "a client's certificate expires soon"
	m.Poll(time.Now())
	m.wantLog(t, 0, warning)
	late := accepted.ConnectionState().PeerCertificates[0].NotAfter.Add(-time.Second)
	m.Poll(late)
	m.Poll(late)
	m.wantLog(t, 1, warning)
	if n := m.expiring.count(late); n != 1 {
		t.Errorf("%d certificates are counted", n)
	}
	runtime.KeepAlive(accepted)
}
