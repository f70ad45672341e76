package certs

import (
	"bytes"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"troupe/cmd/internal/pemfile"
)

const reloadFailed = "failed to reload"

func TestRotateCA(t *testing.T) {
	oldCA, newCA := issue(t, nil), issue(t, nil)
	m := load(t, configFor(t, issue(t, oldCA), oldCA))
	oldPeer, newPeer := load(t, configFor(t, issue(t, oldCA), oldCA)), load(t, configFor(t, issue(t, newCA), oldCA))
	both := slices.Concat(newCA.certPEM, oldCA.certPEM)
	for _, step := range []struct {
		bundle           []byte
		oldPeer, newPeer rule
	}{
		{nil, "", ruleTrustedCA},
		{both[:len(both)-100], "", ruleTrustedCA},
		{both, "", ""},
		{newCA.certPEM, ruleTrustedCA, ""},
	} {
		write(t, m.cfg.TrustedCAFile, step.bundle)
		for peer, want := range map[*member]rule{oldPeer: step.oldPeer, newPeer: step.newPeer} {
			m.wantDial(t, peer, want)
			m.wantAccept(t, PeerPort, peer, want)
		}
		m.Poll(time.Now())
	}
	m.wantLog(t, 2, reloadFailed)
	m.wantLog(t, 2, "reloaded TLS file")
}

func TestBundleAsEditorsSaveIt(t *testing.T) {
	ca := issue(t, nil)
	cfg := configFor(t, issue(t, ca), ca)
	text := slices.Concat([]byte("\ufeff"), ca.certPEM, []byte("\n# next\n---\n"), issue(t, nil).certPEM)
	write(t, cfg.TrustedCAFile, bytes.TrimSpace(bytes.ReplaceAll(text, []byte("\n"), []byte("\r\n"))))
	load(t, cfg).wantLog(t, 1, `"certificates":2`)
}

func TestReplacePair(t *testing.T) {
	ca := issue(t, nil)
	m, peer := load(t, configFor(t, issue(t, ca, expired), ca)), load(t, configFor(t, issue(t, ca), ca))
	seenAs := func(want rule) {
		t.Helper()
		peer.wantAccept(t, PeerPort, m, want)
		peer.wantDial(t, m, want)
	}
	renewed := issue(t, ca)
	write(t, m.cfg.CertFile, renewed.certPEM)
	seenAs(ruleValidity)
	m.wantLog(t, 1, reloadFailed)
	write(t, m.cfg.KeyFile, renewed.keyPEM)
	seenAs("")

	early := issue(t, ca, func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Hour) })
	write(t, m.cfg.CertFile, early.certPEM)
	write(t, m.cfg.KeyFile, early.keyPEM)
	seenAs("")
	m.Poll(early.cert.NotBefore)
	m.wantLog(t, 1, serial(early.cert))
}

// Kubernetes updates a mounted secret by pointing the link ..data at a new directory.
func TestSymlinkSwap(t *testing.T) {
	mount := t.TempDir()
	publish := func() *member {
		ca := issue(t, nil)
		cfg := configFor(t, issue(t, ca), ca)
		must(t, os.Symlink(filepath.Dir(cfg.CertFile), filepath.Join(mount, "..tmp")))
		must(t, os.Rename(filepath.Join(mount, "..tmp"), filepath.Join(mount, "..data")))
		return load(t, cfg)
	}
	link := func(name string) string {
		must(t, os.Symlink(filepath.Join("..data", name), filepath.Join(mount, name)))
		return filepath.Join(mount, name)
	}
	before := publish()
	m := load(t, Config{CertFile: link("cert"), KeyFile: link("key"), TrustedCAFile: link("ca")})
	m.wantAccept(t, PeerPort, before, "")
	m.wantAccept(t, PeerPort, publish(), "")
	m.Poll(time.Now().Add(replacedCAGrace))
	m.wantDial(t, before, ruleTrustedCA)
}

func TestReloadCRL(t *testing.T) {
	ca := issue(t, nil)
	id := issue(t, ca)
	m, peer := load(t, configFor(t, issue(t, ca), ca)), load(t, configFor(t, id, ca))
	empty, revoked := revoke(t, ca), revoke(t, ca, id)
	for _, step := range []struct {
		crl  []byte
		want rule
	}{
		{revoked, ruleCRL}, {empty[:len(empty)-1], ruleCRL}, {[]byte("\n"), ruleCRL}, {revoke(t, ca), ""},
		{slices.Concat(encode("X509 CRL", empty), encode("X509 CRL", revoked)), ruleCRL},
	} {
		write(t, m.cfg.CRLFile, step.crl)
		m.wantAccept(t, ClientPort, peer, step.want)
		m.wantDial(t, peer, step.want)
	}
	must(t, os.Remove(m.cfg.CRLFile))
	m.wantAccept(t, PeerPort, peer, ruleCRL)
}

func TestBadFileAtStart(t *testing.T) {
	ca := issue(t, nil)
	for cause, damage := range map[string]func(path string){
		"no such file":       func(string) {},
		"is empty":           func(path string) { write(t, path, nil) },
		"PEM":                func(path string) { write(t, path, []byte("text")) },
		"not a regular file": func(path string) { must(t, os.Mkdir(path, 0o700)) },
		"larger than":        func(path string) { must(t, os.Truncate(write(t, path, nil), pemfile.BytesMax+1)) },
	} {
		for name, flag := range map[string]string{"cert": "cert", "key": "key", "ca": "trusted-ca", "crl": "crl"} {
			cfg := configFor(t, issue(t, ca), ca)
			path := filepath.Join(filepath.Dir(cfg.CertFile), name)
			must(t, os.Remove(path))
			damage(path)
			m, err := tryLoad(cfg)
			starts := name == "crl" || name == "ca" && (cause == "is empty" || cause == "PEM")
			said := fmt.Sprint(err, &m.log)
			if (err == nil) != starts || !strings.Contains(said, "--peer-"+flag+"-file "+path) ||
				name != "crl" && !strings.Contains(said, cause) {
				t.Errorf("%s, %s: %s", name, cause, said)
			}
			cfg.Side = Client
			load(t, cfg).wantLog(t, 1, "continuing without it")
		}
	}
}

var secureURLs = []url.URL{{Scheme: "https", Host: "127.0.0.1:1"}}

func TestBadCAOrCRLRejectsCallersUntilItIsReplaced(t *testing.T) {
	ca := issue(t, nil)
	peer := load(t, configFor(t, issue(t, ca), ca))
	for name, c := range map[string]struct {
		good            []byte
		accepting, dial rule
	}{"ca": {ca.certPEM, ruleTrustedCA, ruleTrustedCA}, "crl": {revoke(t, ca), ruleCRL, ""}} {
		cfg := configFor(t, issue(t, ca), ca)
		cfg.Listen = secureURLs
		path := write(t, filepath.Join(filepath.Dir(cfg.CertFile), name), nil)
		m := load(t, cfg)
		m.wantAccept(t, PeerPort, peer, c.accepting)
		m.wantDial(t, peer, c.dial)
		m.Poll(time.Now())
		m.wantLog(t, 1, "every peer that connects with TLS is rejected")
		if pool := m.newConfig().ClientCAs; pool == nil {
			t.Error("the system's CAs are trusted")
		}
		write(t, path, c.good)
		m.wantAccept(t, PeerPort, peer, "")
	}
}

func TestDamagedPartsAreSkippedAtStart(t *testing.T) {
	ca := issue(t, nil)
	id, revoked, renewed := issue(t, ca), issue(t, ca), issue(t, ca)
	cfg, tail := configFor(t, id, ca), ca.certPEM[:100]
	write(t, cfg.CertFile, slices.Concat(id.certPEM, tail))
	write(t, cfg.TrustedCAFile, slices.Concat(ca.certPEM, tail))
	write(t, cfg.CRLFile, slices.Concat(revoke(t, ca, revoked), []byte("text")))
	m := load(t, cfg)
	m.wantLog(t, 3, "cannot be parsed")
	m.wantAccept(t, PeerPort, m, "")
	m.wantAccept(t, PeerPort, load(t, configFor(t, revoked, ca)), ruleCRL)
	// Whatever adds the damaged part will add it again.
	write(t, cfg.CertFile, slices.Concat(renewed.certPEM, tail))
	write(t, cfg.KeyFile, renewed.keyPEM)
	m.Poll(time.Now())
	m.wantLog(t, 1, serial(renewed.cert))
}

func TestUnusedFlagsDoNotStopTheStart(t *testing.T) {
	both := Flags{AllowedCNs: []string{"a"}, AllowedHostnames: []string{"b"}}
	for _, cfg := range []Config{
		{Side: Client, CertFile: "absent"},
		{Side: Client, KeyFile: "absent"},
		{Side: Peer, ClientCertFile: "absent"},
		{Side: Peer, Flags: both},
		{Side: Peer, AutoTLS: true, TrustedCAFile: "absent"},
	} {
		cfg.AutoDir, cfg.AutoYears = t.TempDir(), 1
		if _, err := tryLoad(cfg); err != nil {
			t.Errorf("%+v: %v", cfg.Flags, err)
		}
	}
}

func TestPeerAutoTLSOverridesPeerChecks(t *testing.T) {
	auto := func() *member {
		return load(t, Config{Side: Peer, Listen: secureURLs, AutoDir: t.TempDir(), AutoYears: 1,
			AutoTLS: true, ClientCertAuth: true, TrustedCAFile: "absent", AllowedCNs: []string{"a"}})
	}
	if dialing, accepting := connect(t, auto(), auto().NewAcceptor(PeerPort)); dialing != "" || accepting != "" {
		t.Errorf("rules %q and %q", dialing, accepting)
	}
}

func TestExpiryIsAnnounced(t *testing.T) {
	ca := issue(t, nil)
	id := issue(t, ca)
	m := load(t, configFor(t, id, ca))
	if got := m.metric(t, "troupe_tls_certificate_expiry_timestamp_seconds"); int64(got) != id.cert.NotAfter.Unix() {
		t.Errorf("the metric is %v, want %v", got, id.cert.NotAfter.Unix())
	}
	for _, hoursLeft := range []time.Duration{31 * 24, 29 * 24, 29*24 - 1, 1, -1, -2} {
		m.Poll(id.cert.NotAfter.Add(-hoursLeft * time.Hour))
	}
	m.wantLog(t, 2, "certificate expires soon")
	m.wantLog(t, 1, "certificate has expired")
}

func TestWarnsOfAnotherMembersCertificate(t *testing.T) {
	ca := issue(t, nil)
	cfg := configFor(t, issue(t, ca), ca)
	cfg.Advertise = []url.URL{{Scheme: "https", Host: "127.0.0.1:1"}, {Scheme: "https", Host: "two.test:1"}}
	m := load(t, cfg)
	m.wantLog(t, 0, `"host":"127.0.0.1"`)
	other := issue(t, ca, names("two.test"))
	write(t, cfg.CertFile, other.certPEM)
	write(t, cfg.KeyFile, other.keyPEM)
	m.Poll(time.Now())
	m.wantLog(t, 1, `"host":"two.test"`)
	m.wantLog(t, 1, `"host":"127.0.0.1"`)
}

func TestAutoTLS(t *testing.T) {
	auto := func() Config {
		return Config{Side: Peer, AutoTLS: true, AutoDir: filepath.Join(t.TempDir(), "peer"), AutoYears: 2,
			Listen: []url.URL{{Scheme: "https", Host: "127.0.0.1:1"}}}
	}
	cfg := auto()
	must(t, cfg.ensureSelfSigned(time.Now().AddDate(-3, 0, 0), zerolog.Nop()))
	m := load(t, cfg)
	m.wantLog(t, 1, "created a self-signed")
	load(t, cfg).wantLog(t, 0, "created a self-signed")
	m.wantAccept(t, PeerPort, load(t, auto()), "")
	load(t, Config{TrustedCAFile: cfg.autoCertFile()}).wantDial(t, m, "")

	cfg.Side, cfg.TrustedCAFile = Client, write(t, filepath.Join(t.TempDir(), "ca"), issue(t, nil).certPEM)
	load(t, cfg).wantAccept(t, ClientPort, m, ruleTrustedCA)
}

func TestAutoTLSWithChecksStillVerifiesDialedPeers(t *testing.T) {
	ca, other := issue(t, nil), issue(t, nil)
	peer := load(t, configFor(t, issue(t, ca), ca))
	m := load(t, Config{Side: Peer, AutoTLS: true, TrustedCAFile: peer.cfg.TrustedCAFile,
		AutoDir: t.TempDir(), AutoYears: 1})
	m.wantDial(t, peer, "")
	m.wantDial(t, load(t, configFor(t, issue(t, other), other)), ruleTrustedCA)
}

func TestEveryCAOfABundleIsTrusted(t *testing.T) {
	first, second := issue(t, nil), issue(t, nil)
	peer := load(t, configFor(t, issue(t, second), first))
	marked := slices.Concat([]byte("\ufeff"), second.certPEM)
	for _, block := range [][]byte{marked, encode("X509 CERTIFICATE", second.cert.Raw)} {
		cfg := configFor(t, issue(t, first), first)
		write(t, cfg.TrustedCAFile, slices.Concat(first.certPEM, block))
		load(t, cfg).wantAccept(t, ClientPort, peer, "")
	}
}

func TestRevokedIntermediateInTheBundle(t *testing.T) {
	root := issue(t, nil)
	intermediate := issue(t, root, func(c *x509.Certificate) {
		c.Subject.CommonName, c.IsCA, c.BasicConstraintsValid, c.KeyUsage = "intermediate", true, true, root.cert.KeyUsage
	})
	m, peer := load(t, configFor(t, issue(t, root), root)), load(t, configFor(t, issue(t, intermediate), root))
	write(t, m.cfg.TrustedCAFile, slices.Concat(root.certPEM, intermediate.certPEM))
	// In the intermediate's own list, the same serial number means a leaf.
	for issuer, want := range map[*identity]rule{root: ruleCRL, intermediate: ""} {
		write(t, m.cfg.CRLFile, revoke(t, issuer, intermediate, root))
		m := load(t, m.cfg)
		m.wantAccept(t, ClientPort, peer, want)
		m.wantDial(t, peer, want)
		m.wantAccept(t, ClientPort, m, "")
	}
}

func TestFailingReloadStaysVisible(t *testing.T) {
	valid := revoke(t, issue(t, nil))
	var list struct {
		Fields    []asn1.RawValue
		Algorithm pkix.AlgorithmIdentifier
		Signature asn1.BitString
	}
	_, err := asn1.Unmarshal(valid, &list)
	must(t, err)
	list.Fields = list.Fields[1 : len(list.Fields)-1] // without version and extensions
	version1, err := asn1.Marshal(list)
	must(t, err)
	m := load(t, Config{Side: Client, CRLFile: write(t, filepath.Join(t.TempDir(), "crl"), valid)})
	for i, step := range []struct {
		crl  []byte
		want float64
	}{{valid, 0}, {version1, 1}, {version1, 1}, {valid, 0}} {
		write(t, m.cfg.CRLFile, step.crl)
		m.Poll(time.Now())
		if got := m.metric(t, "troupe_tls_reload_failing"); got != step.want {
			t.Errorf("step %d: the gauge is %v, want %v", i, got, step.want)
		}
	}
	m.wantLog(t, 1, "crlnumber")
}
