//go:build slow

package tls

import (
	"os"
	"slices"
	"testing"

	"troupe/integration/harness"
)

// layout says which client URLs a member has.
type layout int

const (
	onePort      layout = iota // gRPC and HTTP share an https URL
	separateHTTP               // --listen-client-http-urls
	alsoPlain                  // http and https URLs share an address
	unixSocket                 // a unixs URL
)

// accepted lists who may connect to each port. All other parties must be rejected.
type accepted struct{ client, peer, metrics set }

var incoming = []struct {
	name, flags string
	layout      layout
	want        accepted
}{
	{"server certificates only", pairs, onePort, accepted{anyTLS, anyTLS, anyTLS}},
	{"mutual TLS", mutual, onePort, accepted{clients, peers, peers}},
	{"CA files without client-cert-auth", pairs + cas, onePort, accepted{clients, peers, peers}},
	{"client-cert-auth without CA files", pairs + auth, onePort, accepted{}},
	{"another CA for peers", mutual + "--peer-trusted-ca-file=$otherCA", onePort,
		accepted{clients, set{"other-ca"}, peers}},
	{"no SAN check", mutual + "--peer-skip-client-san-verification", onePort, accepted{clients, clients, peers}},
	{"client CRL", mutual + "--client-crl-file=$crl", onePort,
		accepted{clients.without(revoked...), peers, peers.without(revoked...)}},
	{"both CRLs and a separate HTTP port", mutual + crls, separateHTTP,
		accepted{clients.without(revoked...), peers.without(revoked...), peers.without(revoked...)}},
	{"allowed CN", mutual + "--peer-cert-allowed-cn=nobody,member", onePort,
		accepted{clients, peers.without("other-cn"), peers}},
	{"allowed hostname",
		mutual + "--client-cert-allowed-hostname=localhost,127.0.0.2 --peer-cert-allowed-hostname=127.0.0.1", onePort,
		accepted{set{"localhost", "other-ip"}, local.with("client-usage"), set{"localhost"}}},
	{"TLS 1.3 only", mutual + "--tls-min-version=TLS1.3", onePort,
		accepted{clients, peers, peers}.without("tls1.2-aes128", "tls1.2-aes256")},
	{"one TLS 1.2 suite", mutual + aes128, onePort, accepted{clients, peers, peers}.without("tls1.2-aes256", "tls1.3")},
	{"auto-TLS", "--auto-tls --peer-auto-tls", onePort, accepted{anyTLS, anyTLS, anyTLS}},
	{"auto-TLS with client checks", "--auto-tls --peer-auto-tls --trusted-ca-file=$ca --client-cert-auth", onePort,
		accepted{anyTLS, anyTLS, anyTLS}},
	{"auto-TLS with peer checks", "--auto-tls --peer-auto-tls --peer-trusted-ca-file=$ca", onePort,
		accepted{anyTLS, anyTLS, anyTLS}},
	{"CRL in PEM", mutual + "--peer-crl-file=$pemCRL", onePort, accepted{clients, nil, peers}},
	{"invalid CRL", mutual + "--peer-crl-file=$key", onePort, accepted{clients, nil, peers}},
	{"CA from -trustout, empty CA", mutual + "--trusted-ca-file=$trustout --peer-trusted-ca-file=/dev/null", onePort,
		accepted{clients, nil, peers}},
	{"auto-TLS beside certificates", mutual + "--auto-tls --peer-auto-tls", onePort, accepted{clients, peers, peers}},
	{"http and https on one address", mutual, alsoPlain, accepted{clients.with("plaintext"), peers, peers}},
	{"unixs", mutual, unixSocket, accepted{clients, peers, peers}},
}

// differences lists the rows in which troupe deliberately differs from etcd.
var differences = map[string]accepted{
	"auto-TLS with client checks": {clients, anyTLS, peers},
	"CRL in PEM":                  {clients, peers.without(revoked...), peers},
}

func (a accepted) without(names ...string) accepted {
	return accepted{a.client.without(names...), a.peer.without(names...), a.metrics.without(names...)}
}

func TestIncoming(t *testing.T) {
	harness.Slow(t)
	checkIncoming(t, harness.Troupe)
}

func checkIncoming(t *testing.T, kind harness.Kind) {
	t.Parallel()
	p := newParties(t)
	for _, row := range incoming {
		t.Run(kind.String()+" "+row.name, func(t *testing.T) {
			s := harness.New(t, harness.Options{Kind: kind})
			s.PeerURL = "https://" + endpointOf(s.PeerURL).address
			metricsURL := "https://" + harness.FreeAddress(t)
			grpcURL, httpURL, listen := row.layout.urls(t, s)
			s.SetArgs(slices.Concat(quickStart, listen, p.args(row.flags+" --listen-metrics-urls="+metricsURL))...)
			must(t, s.Launch())
			want := row.want
			if d, ok := differences[row.name]; ok && kind == harness.Troupe && !harness.EtcdStandsIn() {
				want = d
			}
			if !s.Log().Wait(harness.Context(t, limit), harness.ReadyMessage) {
				t.Fatalf("the server did not start:\n%s", s.Log().Ending())
			}

			checkRow(t, "client gRPC", p.connect(t, grpcURL, ""), want.client)
			checkRow(t, "client HTTP", p.connect(t, httpURL, "/version"), want.client)
			checkRow(t, "peer", p.connect(t, s.PeerURL, "/version"), want.peer)
			checkRow(t, "metrics", p.connect(t, metricsURL, "/livez"), want.metrics)
			if !s.Running() {
				t.Errorf("the server exited:\n%s", s.Log().Ending())
			}
		})
	}
}

func (l layout) urls(t *testing.T, s *harness.Server) (grpcURL, httpURL string, flags []string) {
	url := "https://" + s.Endpoint()
	switch l {
	case separateHTTP:
		httpURL = "https://" + harness.FreeAddress(t)
		return url, httpURL, []string{"--listen-client-urls", url, "--listen-client-http-urls", httpURL}
	case alsoPlain:
		return url, url, []string{"--listen-client-urls", url + "," + s.URL}
	case unixSocket:
		dir, err := os.MkdirTemp("", "tls") // t.TempDir can be too long for a socket's path
		must(t, err)
		t.Cleanup(func() { must(t, os.RemoveAll(dir)) })
		url = "unixs://" + dir + "/socket"
	}
	return url, url, []string{"--listen-client-urls", url}
}

// connect lets each party request the path, or call gRPC if it is empty. Neither a closed port nor a timeout counts as
// a rejection.
func (p *parties) connect(t *testing.T, url, path string) map[string]error {
	t.Helper()
	e, ctx, results := endpointOf(url), harness.Context(t, limit), map[string]error{}
	harness.Eventually(t, limit, url+" listens", func() error {
		conn, err := e.dial(ctx, "")
		if err != nil {
			return err
		}
		return conn.Close()
	})
	for name, config := range p.configs {
		if path == "" {
			results[name] = e.read(ctx, config)
		} else {
			results[name] = e.get(ctx, config, path)
		}
		if ctx.Err() != nil {
			t.Fatalf("%s neither accepted nor rejected %s", url, name)
		}
	}
	return results
}
