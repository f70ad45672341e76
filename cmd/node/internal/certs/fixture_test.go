package certs

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type identity struct {
	cert            *x509.Certificate
	key             *ecdsa.PrivateKey
	certPEM, keyPEM []byte
}

type edit = func(*x509.Certificate)

// issue returns a certificate for 127.0.0.1, or a new CA if ca is nil.
func issue(t *testing.T, ca *identity, edits ...edit) *identity {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	c := &x509.Certificate{Subject: pkix.Name{CommonName: "member"}, IPAddresses: []net.IP{{127, 0, 0, 1}},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0)}
	if ca == nil {
		c.Subject.CommonName, c.NotAfter = "ca", time.Now().AddDate(10, 0, 0)
		c.IsCA, c.BasicConstraintsValid, c.KeyUsage = true, true, x509.KeyUsageCertSign|x509.KeyUsageCRLSign
		ca = &identity{cert: c, key: key}
	}
	for _, apply := range edits {
		if apply != nil {
			apply(c)
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, c, ca.cert, key.Public(), ca.key)
	must(t, err)
	c, err = x509.ParseCertificate(der)
	must(t, err)
	keyDER, err := x509.MarshalECPrivateKey(key)
	must(t, err)
	return &identity{c, key, encode("CERTIFICATE", der), encode("EC PRIVATE KEY", keyDER)}
}

func expired(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }

func names(dns ...string) edit {
	return func(c *x509.Certificate) { c.IPAddresses, c.DNSNames = nil, dns }
}

func usage(only ...x509.ExtKeyUsage) edit { return func(c *x509.Certificate) { c.ExtKeyUsage = only } }

func encode(blockType string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: blockType, Bytes: der})
}

func revoke(t *testing.T, ca *identity, revoked ...*identity) []byte {
	t.Helper()
	return revokeAs(t, lastListNumber.Add(1), ca, revoked...)
}

var lastListNumber atomic.Int64

func revokeAs(t *testing.T, number int64, ca *identity, revoked ...*identity) []byte {
	t.Helper()
	list := &x509.RevocationList{Number: big.NewInt(number)}
	for _, id := range revoked {
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries,
			x509.RevocationListEntry{SerialNumber: id.cert.SerialNumber, RevocationTime: time.Now()})
	}
	der, err := x509.CreateRevocationList(rand.Reader, list, ca.cert, ca.key)
	must(t, err)
	return der
}

// write replaces a file by renaming, which is detected however coarse the file system's timestamps are.
func write(t *testing.T, path string, data []byte) string {
	t.Helper()
	must(t, os.WriteFile(path+".new", data, 0o600))
	must(t, os.Rename(path+".new", path))
	return path
}

// stubResolver maps names to addresses and addresses to names. The lookup of slow.test hangs.
type stubResolver map[string]string

func (r stubResolver) LookupAddr(ctx context.Context, address string) ([]string, error) {
	return r.LookupHost(ctx, address)
}

func (r stubResolver) LookupHost(ctx context.Context, host string) ([]string, error) {
	if host == "slow.test" {
		<-ctx.Done()
	}
	if r[host] == "" || ctx.Err() != nil {
		return nil, errors.New("no such host")
	}
	return []string{r[host]}, nil
}

func configFor(t *testing.T, id, ca *identity) Config {
	t.Helper()
	dir := t.TempDir()
	return Config{
		Side:     Peer,
		Resolver: stubResolver{"127.0.0.1": "a.b.ptr.test.", "here.test": "127.0.0.1", "there.test": "127.0.0.2"},
		CertFile: write(t, filepath.Join(dir, "cert"), id.certPEM), KeyFile: write(t, filepath.Join(dir, "key"), id.keyPEM),
		TrustedCAFile: write(t, filepath.Join(dir, "ca"), ca.certPEM),
		CRLFile:       write(t, filepath.Join(dir, "crl"), revoke(t, ca)),
	}
}

// member is a Set with its output.
type member struct {
	*Set
	log      strings.Builder
	registry *prometheus.Registry
}

func tryLoad(cfg Config) (*member, error) {
	m := &member{registry: prometheus.NewRegistry()}
	monitor, err := NewMonitor(zerolog.New(zerolog.SyncWriter(&m.log)), m.registry)
	if err == nil {
		m.Set, err = Load(cfg, monitor)
	}
	return m, err
}

func load(t *testing.T, cfg Config) *member {
	t.Helper()
	m, err := tryLoad(cfg)
	must(t, err)
	return m
}

func (m *member) wantLog(t *testing.T, times int, text string) {
	t.Helper()
	if got := strings.Count(m.log.String(), text); got != times {
		t.Errorf("%s was logged %d times, want %d:\n%s", text, got, times, &m.log)
	}
}

// metric returns the first series of a family, in the order of the labels.
func (m *member) metric(t *testing.T, name string) float64 {
	t.Helper()
	families, err := m.registry.Gather()
	must(t, err)
	for _, f := range families {
		if f.GetName() == name {
			return f.Metric[0].GetGauge().GetValue() + f.Metric[0].GetCounter().GetValue()
		}
	}
	return 0
}

func socketPair(t *testing.T) (client, server net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	client, err = net.Dial("tcp", l.Addr().String())
	must(t, err)
	server, err = l.Accept()
	must(t, errors.Join(err, l.Close(), client.SetDeadline(time.Now().Add(time.Minute))))
	t.Cleanup(func() { _, _ = client.Close(), server.Close() })
	return client, server
}

// endingRule returns the rule that ended a handshake, or "" if it succeeded.
func endingRule(_ *tls.Conn, err error) rule {
	if err == nil {
		return ""
	}
	return classify(err).rule
}

func accept(t *testing.T, a *Acceptor, c net.Conn) <-chan rule {
	result := make(chan rule, 1)
	go func() { result <- endingRule(a.Handshake(t.Context(), c, nil)) }()
	return result
}

func (m *member) wantAccept(t *testing.T, port Port, caller *member, want rule) {
	t.Helper()
	if _, got := connect(t, caller, m.NewAcceptor(port)); got != want {
		t.Errorf("accepting on the %s port: rule %q, want %q", port, got, want)
	}
}

func (m *member) wantDial(t *testing.T, peer *member, want rule) {
	t.Helper()
	if got, _ := connect(t, m, peer.NewAcceptor(PeerPort)); got != want {
		t.Errorf("dialing: rule %q, want %q", got, want)
	}
}

func connect(t *testing.T, from *member, to *Acceptor) (dialing, accepting rule) {
	t.Helper()
	client, server := socketPair(t)
	result := accept(t, to, server)
	return endingRule(from.Connect(t.Context(), client, "127.0.0.1")), <-result
}
