package doctor

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"

	dto "github.com/prometheus/client_model/go"

	"troupe/cmd/troupectl/internal/cli"
)

const (
	rejectedConnections = "troupe_tls_rejected_connections_total"

	sameScheme = "Use https in the --listen-peer-urls of all members and in all peer URLs, or in none."
	addAddress = " With the files of init, use cert renew with --add-address."
)

// rejectionFixes has the advice for each rule by which a member can itself reject a peer's TLS handshake. The keys are
// values of the metric's label "rule".
var rejectionFixes = map[string]string{
	"certificate-required": "Give every member a --peer-cert-file and a --peer-key-file.",
	"trusted-ca":           "Every member's peer certificate must come from a CA in its --peer-trusted-ca-file.",
	"validity":             "Check the clocks, and renew the peer certificates that have expired.",
	"key-usage":            "Issue peer certificates with both serverAuth and clientAuth.",
	"crl":                  "Replace the revoked peer certificate, or repair its --peer-crl-file.",
	"allowed-cn":           "List the common name of every member in its --peer-cert-allowed-cn, and restart it.",
	"allowed-hostname":     "List a name of every member in its --peer-cert-allowed-hostname, and restart it.",
	"hostname":             "A peer certificate must name the host of its member's peer URL." + addAddress,
	"client-san":           "A peer certificate must name each address from which its member calls." + addAddress,
	"not-tls":              sameScheme,
	"protocol":             "Give the members a common TLS version and cipher suite.",
}

// rejections returns how many TLS handshakes with peers, incoming or outgoing, have failed because of rule.
func (s sample) rejections(rule string) (count float64) {
	for _, series := range s.metrics[rejectedConnections].GetMetric() {
		if label(series, "rule") == rule && strings.HasPrefix(label(series, "port"), "peer") {
			count += value(series)
		}
	}
	return count
}

// rejectedPeers reports each reason, such as an untrusted CA, for which m has rejected TLS handshakes of peers between
// doctor's two samples of its metrics. It reports nothing if m is connected to all its peers, because the rejected
// callers were then not members.
func (j *diagnosis) rejectedPeers(m *member) {
	inactive := func(series *dto.Metric) bool { return value(series) == 0 }
	if m.earlier.metrics == nil || !slices.ContainsFunc(m.metrics[activePeers].GetMetric(), inactive) {
		return
	}
	for _, rule := range labelValues([]*member{m}, rejectedConnections, "rule") {
		if fix, own := rejectionFixes[rule]; own && m.rejections(rule) > m.earlier.rejections(rule) {
			j.find(warning, m, "rejects the TLS handshakes of peers by the rule "+rule,
				fix+` Its log names the certificate and the address under "rejected connection".`)
		}
	}
}

// tryPeerPorts sets admitsClient for each member whose peer port accepts the user's client certificate.
func (f facts) tryPeerPorts(ctx context.Context, certFile, keyFile string) {
	pair, err := tls.LoadX509KeyPair(certFile, keyFile)
	if err != nil {
		return // there is no client certificate, or the connection attempts have already reported the error
	}
	ctx, cancel := context.WithTimeout(ctx, peerProbeTimeout)
	defer cancel()
	cli.Each(filter(f.members, (*member).reachable), func(_ int, m *member) {
		m.admitsClient = slices.ContainsFunc(m.PeerURLs, func(url string) bool { return admits(ctx, url, &pair) })
	})
}

// admits reports whether the peer port at url accepts the client certificate pair. It requests /version over TLS.
//
// If the port does not list the certificate's CA as acceptable, admits closes the connection instead of presenting the
// certificate. Otherwise a member that correctly uses separate CAs for clients and peers would log and count a
// rejection.
func admits(ctx context.Context, url string, pair *tls.Certificate) bool {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(url, "/")+"/version", nil)
	if err != nil || request.URL.Scheme != "https" {
		return false
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", request.URL.Host)
	if err != nil {
		return false
	}
	defer conn.Close()
	transport := &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(context.Context, string, string) (net.Conn, error) { return conn, nil },
		TLSClientConfig: &tls.Config{
			InsecureSkipVerify: true, // a client does not know the peers' CA, and the request holds no secret
			GetClientCertificate: func(asked *tls.CertificateRequestInfo) (*tls.Certificate, error) {
				err := asked.SupportsCertificate(pair)
				if err != nil {
					conn.Close()
				}
				return pair, err
			},
		},
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	return response.StatusCode == http.StatusOK
}

// openPeerPorts names the members whose peer port accepts the user's client certificate. That is only a note and not a
// finding, because kubeadm sets up every cluster with a single CA for clients and peers.
func (j *diagnosis) openPeerPorts() {
	if open := filter(j.members, func(m *member) bool { return m.admitsClient }); len(open) > 0 {
		j.note(fmt.Sprintf("this client's certificate also opens the peer port of %s, where no permissions apply; unless "+
			`all clients may have full access, see "Keep clients off the peer port" in docs/security.md`, names(open)))
	}
}

// unusedPeerCA reports the members that have a CA for their peers, but whose peer port can still be used without a
// certificate. Their settings make the port look protected although it is not.
func (j *diagnosis) unusedPeerCA() {
	open := filter(j.members, func(m *member) bool { return m.metrics.number("troupe_peer_ca_unused") == 1 })
	if len(open) > 0 {
		j.find(critical, nil, "the peers have a CA, but anybody who reaches these peer ports can read and change all data "+
			"without a certificate: "+names(open), "Their peer URLs begin with http://, or they have --peer-auto-tls. See "+
			`"Turn on TLS in a running cluster" in docs/security.md.`)
	}
}
