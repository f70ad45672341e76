package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

func TestChecksOfEachPort(t *testing.T) {
	cn := func(allowed ...string) func(*Config) { return func(c *Config) { c.AllowedCNs = allowed } }
	host := func(allowed ...string) func(*Config) { return func(c *Config) { c.AllowedHostnames = allowed } }
	skipSAN := func(c *Config) { c.SkipClientSANVerification = true }
	otherIP := func(c *x509.Certificate) { c.IPAddresses = []net.IP{{127, 0, 0, 2}} }
	ca := issue(t, nil)
	for name, c := range map[string]struct {
		remote             edit
		local              func(*Config)
		client, peer, dial rule
	}{
		"valid":         {},
		"expired":       {expired, nil, ruleValidity, ruleValidity, ruleValidity},
		"server only":   {usage(x509.ExtKeyUsageServerAuth), nil, ruleKeyUsage, ruleKeyUsage, ""},
		"client only":   {usage(x509.ExtKeyUsageClientAuth), nil, "", "", ruleKeyUsage},
		"allowed CN":    {local: cn("x", "member")},
		"other CN":      {nil, cn("Member"), ruleAllowedCN, ruleAllowedCN, ruleAllowedCN},
		"allowed host":  {local: host("x.test", "127.0.0.1")},
		"other host":    {nil, host("member"), ruleAllowedHostname, ruleAllowedHostname, ruleAllowedHostname},
		"no SANs":       {names(), nil, "", "", ruleHostname},
		"other IP":      {otherIP, nil, "", ruleClientSAN, ruleHostname},
		"skipped SAN":   {otherIP, skipSAN, "", "", ruleHostname},
		"name resolves": {names("slow.test", "absent.test", "here.test"), nil, "", "", ruleHostname},
		"other names":   {names("there.test", "absent.test", "*.tr.test"), nil, "", ruleClientSAN, ruleHostname},
		"PTR":           {names("A.b.ptr.test"), nil, "", "", ruleHostname},
		"wildcard PTR":  {names("*.ptr.test"), nil, "", "", ruleHostname},
		"SRV domain":    {remote: names("here.test"), local: func(c *Config) { c.ServerName = "here.test" }},
		"no CA":         {nil, func(c *Config) { c.TrustedCAFile = "" }, "", "", ruleTrustedCA},
		"the system CAs": {nil, func(c *Config) { c.TrustedCAFile, c.ClientCertAuth = "", true },
			ruleTrustedCA, ruleTrustedCA, ruleTrustedCA},
	} {
		for _, version := range []string{"TLS1.2", "TLS1.3"} {
			t.Run(name+"/"+version, func(t *testing.T) {
				cfg := configFor(t, issue(t, ca), ca)
				cfg.MaxVersion = version
				if c.local != nil {
					c.local(&cfg)
				}
				local, remote := load(t, cfg), load(t, configFor(t, issue(t, ca, c.remote), ca))
				local.wantAccept(t, ClientPort, remote, c.client)
				if c.client == ruleAllowedCN || c.client == ruleAllowedHostname {
					local.wantLog(t, 1, "client certificate authentication failed")
				}
				local.wantAccept(t, DebugPort, remote, c.client)
				local.wantAccept(t, PeerPort, remote, c.peer)
				local.wantAccept(t, MetricsPort, remote, c.peer)
				local.wantDial(t, remote, c.dial)
			})
		}
	}
}

func TestCertificateForDialing(t *testing.T) {
	ca := issue(t, nil)
	server := load(t, configFor(t, issue(t, ca), ca))
	cfg := configFor(t, issue(t, ca, usage(x509.ExtKeyUsageServerAuth)), ca)
	load(t, cfg).wantLog(t, 1, "lacks the clientAuth key usage")
	cfg.ClientCertFile, cfg.ClientKeyFile = server.cfg.CertFile, server.cfg.KeyFile
	server.wantAccept(t, PeerPort, load(t, cfg), "")
	server.wantAccept(t, PeerPort, load(t, Config{TrustedCAFile: cfg.TrustedCAFile}), ruleRequired)
}

func TestVersionsAndCipherSuites(t *testing.T) {
	ca := issue(t, nil)
	with := func(p Protocol) *member {
		cfg := configFor(t, issue(t, ca), ca)
		cfg.Protocol = p
		return load(t, cfg)
	}
	old := with(Protocol{MaxVersion: "TLS1.2", CipherSuites: []string{"TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305"}})
	with(Protocol{}).wantAccept(t, PeerPort, old, "")
	with(Protocol{MinVersion: "TLS1.3"}).wantAccept(t, PeerPort, old, ruleProtocol)
	old.wantDial(t, with(Protocol{CipherSuites: []string{"TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"}}), ruleRemote)
}

func TestConnectOffersNoALPN(t *testing.T) {
	ca := issue(t, nil)
	m := load(t, configFor(t, issue(t, ca), ca))
	client, server := socketPair(t)
	dialed := make(chan rule, 1)
	go func() { dialed <- endingRule(m.Connect(t.Context(), client, "127.0.0.1")) }()
	alpn := func([]string) []string { return []string{"h2"} }
	conn, err := m.NewAcceptor(ClientPort).Handshake(t.Context(), server, alpn)
	must(t, err)
	if failed, agreed := <-dialed, conn.ConnectionState().NegotiatedProtocol; failed != "" || agreed != "" {
		t.Errorf("rule %q, protocol %q", failed, agreed)
	}
}

func TestSessionsAreNotResumed(t *testing.T) {
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		ca := issue(t, nil)
		m := load(t, configFor(t, issue(t, ca), ca))
		a := m.NewAcceptor(ClientPort)
		config := &tls.Config{ServerName: "127.0.0.1", RootCAs: m.ca.current.Load().pool, MaxVersion: version,
			Certificates: []tls.Certificate{m.serving.current.Load().pair}, ClientSessionCache: tls.NewLRUClientSessionCache(1)}
		for _, want := range []rule{"", ruleTrustedCA} {
			client, server := socketPair(t)
			result, conn := accept(t, a, server), tls.Client(client, config)
			_ = conn.Handshake() // the server's verdict counts
			if got := <-result; got != want {
				t.Errorf("rule %q, want %q", got, want)
			}
			_ = server.Close()
			_, _ = io.ReadAll(conn) // would receive a ticket
			if _, ok := config.ClientSessionCache.Get("127.0.0.1"); ok {
				t.Error("the client got a session ticket")
			}
			write(t, m.cfg.TrustedCAFile, issue(t, nil).certPEM)
			m.Poll(time.Now().Add(-replacedCAGrace))
		}
	}
}

func TestRejectionIsLoggedOnceAndAlwaysCounted(t *testing.T) {
	ca := issue(t, nil)
	stale := issue(t, ca, expired, func(c *x509.Certificate) { c.Subject.CommonName = "stale" })
	m, caller := load(t, configFor(t, issue(t, ca), ca)), load(t, configFor(t, stale, ca))
	m.monitor.shouldLog(topic{}, "", time.Now().Add(time.Hour)) // starts an interval that outlasts the test
	for range 3 {
		m.wantAccept(t, PeerPort, caller, ruleValidity)
	}
	for _, text := range []string{"on peer endpoint", `"rule":"validity"`, "CN=stale", serial(stale.cert)} {
		m.wantLog(t, 1, text)
	}
	if got := m.metric(t, "troupe_tls_rejected_connections_total"); got != 3 {
		t.Errorf("counted %v rejections", got)
	}
	for i := range 2 * loggedCallersMax {
		got := m.monitor.shouldLog(topic{PeerPort, ruleValidity}, strconv.Itoa(i), time.Now().Add(2*time.Hour))
		if got != (i < loggedCallersMax) {
			t.Errorf("caller %d of the next interval: logged = %v", i, got)
		}
	}
}

// deafConn sends a ClientHello and then gives up without closing.
type deafConn struct{ net.Conn }

func (deafConn) Read([]byte) (int, error) { return 0, errors.ErrUnsupported }

// The clock is synctest's, so waiting times are exact.
func TestStalledHandshakesLockNobodyOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := issue(t, nil)
		m := load(t, configFor(t, issue(t, ca), ca))
		peers, clients := m.NewAcceptor(PeerPort), m.NewAcceptor(ClientPort)
		peers.limiter = newLimiter(3, 1)
		stall := func(afterHello bool) <-chan rule {
			client, server := net.Pipe()
			result := accept(t, peers, server)
			if afterHello {
				_ = tls.Client(deafConn{client}, &tls.Config{ServerName: "127.0.0.1"}).Handshake()
			}
			synctest.Wait()
			return result
		}
		expect := func(result <-chan rule, want rule) {
			t.Helper()
			if got := <-result; got != want {
				t.Errorf("rule %q, want %q", got, want)
			}
		}
		succeedsAfter := func(a *Acceptor, want time.Duration) {
			t.Helper()
			client, server := net.Pipe()
			start, result := time.Now(), accept(t, a, server)
			_, err := m.Connect(t.Context(), client, "127.0.0.1")
			must(t, err)
			expect(result, "")
			if waited := time.Since(start); waited != want {
				t.Errorf("waited %v, want %v", waited, want)
			}
		}
		first, second, third := stall(false), stall(false), stall(false)
		succeedsAfter(peers, 0)
		expect(first, ruleOverload)
		holder := stall(true)
		succeedsAfter(clients, 0)
		succeedsAfter(peers, slotTime)
		expect(second, ruleOverload)
		expect(holder, ruleTimeout)
		expect(stall(true), ruleTimeout)
		expect(third, ruleTimeout)
		synctest.Wait()
		if l := peers.limiter; len(l.slots) > 0 || l.pending.Len() > 0 {
			t.Errorf("leaked %d slots and %d pending handshakes", len(l.slots), l.pending.Len())
		}
	})
}

func TestHandshakeReportsTheOfferedALPN(t *testing.T) {
	ca := issue(t, nil)
	m := load(t, configFor(t, issue(t, ca), ca))
	config := m.newConfig()
	config.ServerName, config.NextProtos = "127.0.0.1", []string{"first", "second"}
	config.Certificates = []tls.Certificate{m.serving.current.Load().pair}
	client, server := socketPair(t)
	go func() { _ = tls.Client(client, config).Handshake() }()
	conn, err := m.NewAcceptor(ClientPort).Handshake(t.Context(), server, func(all []string) []string { return all[1:] })
	must(t, err)
	if got := conn.ConnectionState().NegotiatedProtocol; got != "second" {
		t.Errorf("protocol %q", got)
	}
}

// farConn delays each write, as a slow network does.
type farConn struct {
	net.Conn
	delay time.Duration
}

func (c farConn) Write(p []byte) (int, error) {
	time.Sleep(c.delay)
	return c.Conn.Write(p)
}

func TestHandshakesOnASlowNetworkNeitherFailNorWaitForEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const clients, delay = 20, 15 * time.Second
		ca := issue(t, nil)
		m := load(t, configFor(t, issue(t, ca), ca))
		acceptor := m.NewAcceptor(ClientPort)
		acceptor.limiter = newLimiter(clients, 1)
		start := time.Now()
		var results []<-chan rule
		for range clients {
			client, server := net.Pipe()
			results = append(results, accept(t, acceptor, server))
			go func() { _, _ = m.Connect(t.Context(), farConn{client, delay}, "127.0.0.1") }()
		}
		for _, result := range results {
			if got := <-result; got != "" {
				t.Errorf("rejected by the rule %q", got)
			}
		}
		if took := time.Since(start); took > 4*delay {
			t.Errorf("took %v", took)
		}
	})
}
