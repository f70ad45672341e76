//go:build slow

package tls

import (
	"bufio"
	"crypto/tls"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"troupe/integration/harness"
)

// outgoing lists the parties to which a member sends peer requests, and the CN that it presents to them.
var outgoing = []struct {
	name, flags, presents string
	want                  set
	// stricter lists the differences: parties that etcd accepts and troupe rejects.
	stricter set
}{
	{"mutual TLS", mutual, "member", servers, nil},
	{"no CA file", pairs, "", nil, nil},
	{"own client certificate", mutual + "--peer-client-cert-file=$dialerCert --peer-client-key-file=$dialerKey",
		"dialer", servers, nil},
	{"no SAN check", mutual + "--peer-skip-client-san-verification", "member", servers, nil},
	{"CRL", mutual + crls, "member", servers, revoked},
	{"allowed CN", mutual + "--peer-cert-allowed-cn=member", "member", servers.without("other-cn"), nil},
	{"allowed hostname", mutual + "--peer-cert-allowed-hostname=localhost", "", nil, nil},
	{"one TLS 1.2 suite", mutual + aes256, "member", servers.without("tls1.2-aes128", "tls1.3"), nil},
	{"auto-TLS", "--peer-auto-tls", "", certified, nil},
}

// The member's initial cluster has one fake peer for each party.
func TestOutgoing(t *testing.T) {
	harness.Slow(t)
	checkOutgoing(t, harness.Troupe)
}

func checkOutgoing(t *testing.T, kind harness.Kind) {
	t.Parallel()
	p := newParties(t)
	for _, row := range outgoing {
		t.Run(kind.String()+" "+row.name, func(t *testing.T) {
			s := harness.New(t, harness.Options{Kind: kind})
			s.PeerURL = "https://" + endpointOf(s.PeerURL).address
			cluster, visits := "default="+s.PeerURL, map[string]<-chan visit{}
			for _, name := range certified.with("tls1.1") {
				l := listen(t)
				cluster += "," + name + "=https://" + l.Addr().String()
				visits[name] = fakePeer(l, p.configs[name])
			}
			s.SetArgs(append(p.args(row.flags), "--initial-cluster", cluster)...)
			must(t, s.Launch())
			defer s.Close() // before the fake peers release their ports

			results := map[string]error{}
			for name, first := range visits {
				select {
				case v := <-first:
					results[name] = v.err
					if v.err == nil && (v.cn != row.presents || v.protocol == "h2") {
						t.Errorf("%s saw %+v, want CN %q and HTTP/1.1", name, v, row.presents)
					}
				case <-s.Exited():
					t.Fatalf("the server exited:\n%s", s.Log().Ending())
				case <-time.After(limit):
					t.Fatalf("%s was neither accepted nor rejected", name)
				}
			}
			want := row.want
			if kind == harness.Troupe && !harness.EtcdStandsIn() {
				want = want.without(row.stricter...)
			}
			checkRow(t, "the dialer", results, want)
		})
	}
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", harness.FreeAddress(t))
	must(t, err)
	t.Cleanup(func() { l.Close() })
	return l
}

// visit is what a fake peer saw of a connection.
type visit struct {
	cn, protocol string
	err          error
}

// fakePeer reports the first connection that delivers a request or ends in a TLS error. It skips those that just
// break, as they do when the dialer times out. Like etcd, it agrees to h2 without speaking it.
//
// Each connection has its own goroutine. Otherwise an idle connection, or a queue of connections that the dialer has
// already given up, would make every later connection time out too.
func fakePeer(l net.Listener, config *tls.Config) <-chan visit {
	config = config.Clone()
	config.NextProtos = []string{"h2"}
	first := make(chan visit, 1)
	var reported sync.Once
	serve := func(raw net.Conn) {
		conn := tls.Server(raw, config)
		_, err := http.ReadRequest(bufio.NewReader(conn))
		raw.Close()
		if err != nil && !strings.Contains(err.Error(), "tls: ") {
			return
		}
		state := conn.ConnectionState()
		v := visit{protocol: state.NegotiatedProtocol, err: err}
		if len(state.PeerCertificates) > 0 {
			v.cn = state.PeerCertificates[0].Subject.CommonName
		}
		l.Close()
		reported.Do(func() { first <- v })
	}
	go func() {
		for {
			raw, err := l.Accept()
			if err != nil {
				return
			}
			go serve(raw)
		}
	}()
	return first
}
