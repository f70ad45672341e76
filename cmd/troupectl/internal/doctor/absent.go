package doctor

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
)

// peerProbeTimeout limits a probe of a peer port. It is short, because a member that is really down may never respond.
const peerProbeTimeout = 2 * time.Second

// signs are the hints that some process runs at a member's addresses, although the member takes no part in the cluster.
type signs struct {
	// otherCluster and otherMember are the cluster ID and the member ID that the process has reported. Each is empty
	// unless it differs from the expected ID.
	otherCluster, otherMember string
	// clientTLS is true if the TLS handshake failed on the client port. silent is true if a call to that port timed out.
	clientTLS, silent bool
	// unreached is true if no call got as far as a login. waiting is the reason that a running member gives for not
	// serving yet.
	unreached bool
	waiting   string
	// peerPort describes the response of the peer port. It is empty if the port did not respond.
	peerPort string
}

// probePeerPort checks whether a process runs at the member's peer URLs, without sending any credentials. It needs to
// see a TLS certificate or a response with a cluster ID. An accepted connection alone proves nothing, because a proxy
// accepts connections too.
func (p *probe) probePeerPort(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, peerProbeTimeout)
	defer cancel()
	// The transport trusts no CA, so a TLS handshake ends with an error that contains the server's certificate.
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: x509.NewCertPool()}, DisableKeepAlives: true}
	for _, peer := range p.PeerURLs {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(peer, "/")+"/members", nil)
		if err != nil {
			continue
		}
		response, err := transport.RoundTrip(request)
		if untrusted, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
			p.peerPort = describePeerCertificate(request.URL, untrusted.UnverifiedCertificates[0])
			return
		} else if err != nil {
			continue
		}
		_ = response.Body.Close()
		if cluster := response.Header.Get("X-Etcd-Cluster-Id"); cluster != "" {
			p.peerPort = peer + " answers"
			if cluster != p.Cluster {
				p.otherCluster = cluster
			}
			return
		}
	}
}

func describePeerCertificate(peer *url.URL, c *x509.Certificate) string {
	text := fmt.Sprintf("%s has a certificate from %q", peer.Host, c.Issuer)
	if c.VerifyHostname(peer.Hostname()) != nil {
		text += ", which does not name " + peer.Hostname()
	}
	if time.Now().After(c.NotAfter) {
		text += ", and it has expired"
	}
	return text
}

// foreign reports whether a member of another cluster runs at m's address.
func (f facts) foreign(m *member) bool {
	return m.otherCluster != "" || m.otherMember != "" && !f.listed(m.otherMember)
}

func (f facts) listed(id string) bool {
	return slices.ContainsFunc(f.members, func(m *member) bool { return m.ID == id })
}

// wrongCluster reports that a member of another cluster responds at the address of m. That does not prove that m is at
// fault, because a stale DNS name may lead to a healthy member of the other cluster. removable is true if this cluster
// can do without m.
func (j *diagnosis) wrongCluster(m *member, removable bool) {
	var ids []string
	if m.otherMember != "" {
		ids = append(ids, "member "+m.otherMember)
	}
	if m.otherCluster != "" {
		ids = append(ids, "cluster "+m.otherCluster)
	}
	problem := fmt.Sprintf("its address leads to another cluster: it answers as %s, but this cluster is %s",
		strings.Join(ids, " of "), m.Cluster)
	const check = "What clients write there does not reach this cluster. If a DNS name or proxy leads to the wrong " +
		"machine, correct that and stop nothing. "
	const proven = check + "Only if this member's own log names that cluster, and you do not need its writes: stop it, " +
		"set its data directory aside, and "
	switch {
	case len(m.Endpoints) == 0:
		j.find(critical, m, problem, proven+"start it with the others' --initial-cluster and "+
			"--initial-cluster-state=existing.")
	case removable:
		j.find(critical, m, problem, proven+"replace it. Start it with the settings that the second command prints, and "+
			"promote it if it was a voter.", j.replace(m, j.server())...)
	default:
		j.find(critical, m, problem, check+"Otherwise resolve the other findings, then run doctor again.")
	}
}

// absent reports a member that neither responds to doctor nor is connected to its peers. removable is true if the
// cluster can do without the member.
func (j *diagnosis) absent(m *member, removable bool) {
	start := "Start it."
	if m.silent {
		start = "If it is running, it is stalled or cut off; otherwise start it."
	}
	switch {
	case m.otherMember != "":
		j.find(warning, m, "was not reached: "+m.statusError,
			"Check its --advertise-client-urls, and the DNS name or proxy at that address.")
	case m.clientTLS || m.peerPort != "":
		problem := m.statusError
		if len(m.Endpoints) == 0 {
			problem = "it has never joined"
		}
		fix := "Its log and its peers' have the reason. Check the route between their peer URLs, and its cluster flags."
		if m.clientTLS || strings.Contains(m.peerPort, "certificate") {
			fix = "Its certificates must come from the CAs that the others trust and name its addresses, and it must " +
				"trust theirs. Its log and its peers' have the reason. Members reload the files without a restart."
		}
		j.find(warning, m, "is running but cannot be used: "+strings.TrimSuffix(problem+"; "+m.peerPort, "; "), fix)
	case removable:
		j.find(warning, m, "is down: "+m.statusError, start+" Only if it is lost for good, remove it:",
			j.command(j.server(), "member", "remove", m.ID))
	default:
		j.find(warning, m, "does not answer: "+m.statusError, "Start it, or restore the route to it.")
	}
}
