package firstday

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"troupe/integration/harness"
)

const (
	clientPort = 2379
	peerPort   = 2380
)

func (s *site) clientTLS(name string) *tls.Config { return s.loadTLS("clients/" + name + "/client") }

// loadTLS returns settings that trust both CAs, and present a certificate whichever CAs the member asks for.
func (s *site) loadTLS(stem string) *tls.Config {
	both := []byte(s.run(s.admin, "cat troupe-cluster/"+stem+".{crt,key}"))
	pair, err := tls.X509KeyPair(both, both)
	s.must(err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(s.run(s.admin, "cat troupe-cluster/ca/*.crt")))
	return &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair},
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }}
}

// dial knows namedHost, which only the machines can resolve.
func (s *site) dial(ctx context.Context, address string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", strings.Replace(address, namedHost, s.machines["m2"].IP, 1))
}

func (s *site) url(name string, port int) string {
	return fmt.Sprintf("https://%s:%d", s.hosts[name], port)
}

// connect makes one request on a new connection. clientv3 would hide a failed handshake by trying again.
func (s *site) connect(name string, port int, config *tls.Config) error {
	client := http.Client{Timeout: waitTimeout, Transport: &http.Transport{TLSClientConfig: config,
		DisableKeepAlives: true,
		DialContext:       func(ctx context.Context, _, address string) (net.Conn, error) { return s.dial(ctx, address) }}}
	response, err := client.Get(s.url(name, port) + "/version")
	if err != nil {
		return err
	}
	return response.Body.Close()
}

// load is the client app. At each member it keeps writing, reading back and connecting anew. Any error fails the test.
type load struct {
	*site
	// current is for new connections.
	current atomic.Pointer[tls.Config]
	rounds  []atomic.Int64
	stopped atomic.Bool
	workers sync.WaitGroup
}

func (s *site) startLoad(names []string) *load {
	l := &load{site: s, rounds: make([]atomic.Int64, len(names))}
	l.current.Store(s.clientTLS("app"))
	s.t.Cleanup(l.finish)
	for i, name := range names {
		client, err := clientv3.New(clientv3.Config{Endpoints: []string{s.url(name, clientPort)}, TLS: l.current.Load(),
			DialOptions: []grpc.DialOption{grpc.WithContextDialer(s.dial)}})
		s.must(err)
		l.workers.Go(func() {
			defer client.Close()
			for ; !l.stopped.Load(); time.Sleep(20 * time.Millisecond) {
				if err := l.round(client, name, fmt.Sprint(l.rounds[i].Add(1))); err != nil {
					s.t.Errorf("a call to %s failed: %v", name, err)
					return
				}
			}
			s.t.Logf("%s served %d rounds of a put, a get and a new connection", name, l.rounds[i].Load())
		})
	}
	l.awaitProgress()
	return l
}

func (l *load) round(client *clientv3.Client, name, value string) error {
	ctx, cancel := context.WithTimeout(l.t.Context(), waitTimeout)
	defer cancel()
	if _, err := client.Put(ctx, "/app/"+name, value); err != nil {
		return err
	}
	got, err := client.Get(ctx, "/app/"+name)
	if err != nil {
		return err
	}
	if len(got.Kvs) != 1 || string(got.Kvs[0].Value) != value {
		return fmt.Errorf("wrote %s, and read %v", value, got.Kvs)
	}
	return l.connect(name, clientPort, l.current.Load())
}

// awaitProgress waits until each member has served some more rounds.
func (l *load) awaitProgress() {
	for i := range l.rounds {
		want := l.rounds[i].Load() + 5
		harness.Eventually(l.t, waitTimeout, "the load goes on", func() error {
			if l.t.Failed() {
				l.t.FailNow()
			}
			if got := l.rounds[i].Load(); got < want {
				return fmt.Errorf("%d of %d rounds", got, want)
			}
			return nil
		})
	}
}

func (l *load) finish() {
	l.stopped.Store(true)
	l.workers.Wait()
}
