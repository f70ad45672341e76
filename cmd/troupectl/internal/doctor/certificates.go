package doctor

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"troupe/cmd/internal/pemfile"
)

// handshakes reads the certificates that a member presents on its TLS ports.
func (p *probe) handshakes(ctx context.Context) {
	for _, url := range slices.Concat(p.handshakeURLs(), p.PeerURLs) {
		if address, ok := strings.CutPrefix(url, "https://"); ok {
			ctx, cancel := p.env.Timeout(ctx)
			p.certificates = append(p.certificates, presented(ctx, url, strings.TrimSuffix(address, "/")))
			cancel()
		} else if strings.HasPrefix(url, "unixs:") {
			p.certificates = append(p.certificates, certificate{source: url, err: "not a TCP address"})
		}
	}
}

// handshakeURLs returns the client URLs whose certificates doctor checks. It prefers an address from --endpoints to the
// advertised client URLs. If the user reaches the member through a forwarded port, the advertised URLs may lead to
// another server.
func (p *probe) handshakeURLs() []string {
	hasHTTPS := slices.ContainsFunc(p.Endpoints, func(url string) bool { return strings.HasPrefix(url, "https://") })
	if !p.Given || hasHTTPS {
		return p.Endpoints
	}
	for _, endpoint := range p.Endpoints {
		if address, ok := p.env.TLSAddress(endpoint); ok {
			return []string{"https://" + address}
		}
	}
	return p.ClientURLs // the address in --endpoints has no TLS, but the member may also have a TLS port
}

// presented returns the earliest expiry in the certificate chain that the server at address presents. It trusts no CA,
// so the handshake ends at the server's certificate and needs no credentials.
func presented(ctx context.Context, source, address string) certificate {
	dialer := tls.Dialer{Config: &tls.Config{RootCAs: x509.NewCertPool()}}
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err == nil {
		_ = conn.Close()
	}
	if untrusted, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return earliest(source, untrusted.UnverifiedCertificates)
	}
	return certificate{source: source, err: fmt.Sprint(err)}
}

func certificateFile(path string) certificate {
	bundle, err := pemfile.ReadBundle(path)
	if err != nil {
		return certificate{source: path, err: err.Error()}
	}
	return earliest(path, bundle.List)
}

func earliest(source string, chain []*x509.Certificate) certificate {
	if len(chain) == 0 {
		return certificate{source: source, err: "no certificate"}
	}
	first := slices.MinFunc(chain, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
	return certificate{source: source, expires: first.NotAfter}
}

func (j *diagnosis) certificates() {
	j.check.Status = notApplicable
	j.openPeerPorts()
	j.unusedPeerCA()
	for _, c := range j.ownCertificates {
		j.expiry(nil, c)
	}
	for _, m := range j.members {
		for _, c := range m.certificates {
			j.expiry(m, c)
		}
		if len(m.certificates) > 0 {
			j.skip(m, "the expiry of its CA files and outgoing certificates is not visible")
		}
		for _, s := range m.metrics["troupe_tls_certificate_expiry_timestamp_seconds"].GetMetric() {
			j.expiry(m, certificate{source: "--" + label(s, "flag"), expires: time.Unix(int64(value(s)), 0)})
		}
		j.replacedCAs(m)
		j.rejectedPeers(m)
		j.failedReloads(m)
	}
}

func (j *diagnosis) replacedCAs(m *member) {
	for _, s := range m.metrics["troupe_tls_replaced_cas"].GetMetric() {
		if value(s) > 0 {
			j.find(warning, m, "still trusts a CA that was replaced in --"+label(s, "flag"),
				"That ends an hour after the change, so replace its certificates by then. If its key has leaked, restart "+
					"the members one at a time, which also closes the open connections.")
		}
	}
}

func (j *diagnosis) expiry(m *member, c certificate) {
	j.check.Status = passed
	const fix = "Issue a new certificate and replace the files. Members reload them without a restart."
	switch date := c.expires.UTC().Format(time.RFC3339); {
	case c.err != "":
		j.skip(m, c.source+": "+c.err)
	case c.expires.Before(j.now):
		j.find(critical, m, fmt.Sprintf("a certificate of %s expired at %s", c.source, date),
			fix+" Restart no member before that: connections that are open still work, but new ones may fail.")
	case c.expires.Sub(j.now) < j.limits.certificate:
		j.find(warning, m, fmt.Sprintf("a certificate of %s expires at %s", c.source, date), fix)
	}
}

func (j *diagnosis) failedReloads(m *member) {
	for _, s := range m.metrics["troupe_tls_reload_failing"].GetMetric() {
		if value(s) > 0 {
			j.find(warning, m, "cannot reload --"+label(s, "flag"),
				"Repair the file before the next restart. The member's log has the reason.")
		}
	}
}
