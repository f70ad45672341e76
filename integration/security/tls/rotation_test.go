//go:build slow

package tls

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/testpki"
)

func TestCARotationUnderLoad(t *testing.T) {
	t.Parallel()
	harness.TroupeOnly(t, "CA files are reloaded")
	oldCA, newCA := testpki.NewCA("old"), testpki.NewCA("new")
	oldLeaf, newLeaf := oldCA.Issue(testpki.Local("client")), newCA.Issue(testpki.Local("client"))
	oldClient, newClient := oldLeaf.ClientConfig(oldCA, newCA), newLeaf.ClientConfig(oldCA, newCA)
	// An election on a busy machine would fail requests for another reason.
	c := clustertest.New(t, clustertest.Options{CA: oldCA, Args: []string{"--election-timeout=5000"}})
	links := relayPeers(t, c)
	c.Start(t)
	load := startLoad(t, c, oldClient)
	term := termOf(t, c)
	for _, m := range c.Members {
		waitRejected(t, m.Server, newClient)
	}

	for _, m := range c.Members {
		must(t, m.Certs.SetTrusted(oldCA, newCA))
		waitAccepted(t, m.Server, newClient)
		load.progress(t)
	}
	oldLinks := links.open()
	load.config.Store(newClient)
	for _, m := range c.Members {
		must(t, m.Certs.SetLeaf(newCA.Issue(testpki.Local(m.Name))))
		waitAccepted(t, m.Server, newLeaf.ClientConfig(newCA))
		load.progress(t)
	}
	load.config.Store(newLeaf.ClientConfig(newCA))
	for _, m := range c.Members {
		must(t, m.Certs.SetTrusted(newCA))
		waitRejected(t, m.Server, oldClient)
		load.progress(t)
	}
	for _, watch := range load.watches {
		if _, err := watch.Recv(); status.Code(err) != codes.Unavailable {
			t.Errorf("a watch of the old CA got %v", err)
		}
	}
	harness.Eventually(t, limit, "the peers' old connections end", func() error {
		if slices.ContainsFunc(links.open(), func(c net.Conn) bool { return slices.Contains(oldLinks, c) }) {
			return errors.New("one is open")
		}
		return nil
	})
	load.progress(t)
	puts := load.stop()
	if after := termOf(t, c); after != term {
		t.Errorf("the term has gone from %d to %d", term, after)
	}
	if revision := c.Converge(t).Revision; revision != puts+1 {
		t.Errorf("revision %d after %d puts", revision, puts)
	}
	t.Logf("%d puts", puts)
	checkDialers(t, c, oldCA, newCA)
}

func termOf(t *testing.T, c *clustertest.Cluster) uint64 {
	status, err := c.Leader(t).API.Status(harness.Context(t, limit), &pb.StatusRequest{})
	must(t, err)
	return status.RaftTerm
}

// checkDialers replaces a member by fake peers, to see what the others accept and present.
func checkDialers(t *testing.T, c *clustertest.Cluster, oldCA, newCA *testpki.CA) {
	gone := c.Members[0]
	gone.Kill(t)
	for _, ca := range []*testpki.CA{oldCA, newCA} {
		leaf := ca.Issue(testpki.Local("fake"))
		l, err := net.Listen("tcp", endpointOf(gone.Server.PeerURL).address)
		must(t, err)
		select {
		case v := <-fakePeer(l, &tls.Config{
			Certificates: []tls.Certificate{*leaf.TLS()},
			ClientAuth:   tls.RequireAndVerifyClientCert, ClientCAs: leaf.ClientConfig(newCA).RootCAs,
		}):
			if (v.err == nil) != (ca == newCA) {
				t.Errorf("a peer of the %s CA saw error %v", ca.Cert.Subject.CommonName, v.err)
			}
		case <-time.After(limit):
			t.Error("no member dialed the fake peer")
		}
		l.Close()
	}
}

func waitAccepted(t *testing.T, s *harness.Server, config *tls.Config) {
	t.Helper()
	for _, url := range []string{s.URL, s.PeerURL} {
		clustertest.Retry(t, url+" accepts the certificate", func(ctx context.Context) error {
			return endpointOf(url).get(ctx, config, "/version")
		})
	}
}

// waitRejected waits until both ports answer with a TLS alert.
func waitRejected(t *testing.T, s *harness.Server, config *tls.Config) {
	t.Helper()
	for _, url := range []string{s.URL, s.PeerURL} {
		clustertest.Retry(t, url+" rejects the certificate", func(ctx context.Context) error {
			err := endpointOf(url).get(ctx, config, "/version")
			if err != nil && strings.Contains(err.Error(), "remote error: tls:") {
				return nil
			}
			return errors.Join(errors.New("no TLS alert"), err)
		})
	}
}

// strictLoad fails the test at the first failed request. At each member, one client writes and asks for a lease on a
// connection that it replaces only when the member asks for that. Another makes each request on a new connection.
type strictLoad struct {
	config  atomic.Pointer[tls.Config] // for new connections
	rounds  []atomic.Int64             // of the writers
	watches []pb.Watch_WatchClient     // on their first connections
	stopped atomic.Bool
	workers sync.WaitGroup
}

func startLoad(t *testing.T, c *clustertest.Cluster, config *tls.Config) *strictLoad {
	l := &strictLoad{rounds: make([]atomic.Int64, len(c.Members))}
	l.config.Store(config)
	lease, err := c.Leader(t).API.LeaseGrant(harness.Context(t, limit), &pb.LeaseGrantRequest{TTL: 3600})
	must(t, err)
	for i, m := range c.Members {
		m.API = l.connect(t, m)
		l.watches = append(l.watches, openWatch(t, m.API, "quiet").stream)
		l.repeat(t, m, 25*time.Millisecond, func(ctx context.Context) error {
			e, config := endpointOf(m.URL), l.config.Load()
			return errors.Join(e.read(ctx, config), e.get(ctx, config, "/version"))
		})
		l.repeat(t, m, 0, func(ctx context.Context) error {
			_, putErr := m.API.Put(ctx, &pb.PutRequest{Key: []byte(m.Name)})
			_, leaseErr := m.API.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: lease.ID})
			l.rounds[i].Add(1)
			return errors.Join(putErr, leaseErr)
		})
	}
	t.Cleanup(func() { l.stop() })
	return l
}

// connect returns a client that presents the load's current certificate in each handshake, as clientv3 does.
func (l *strictLoad) connect(t *testing.T, m *clustertest.Member) clustertest.API {
	config := l.config.Load().Clone()
	config.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return l.config.Load().GetClientCertificate(request)
	}
	conn, err := grpc.NewClient("passthrough:///"+m.Endpoint(), grpc.WithTransportCredentials(credentials.NewTLS(config)))
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	return clustertest.API{KVClient: pb.NewKVClient(conn), WatchClient: pb.NewWatchClient(conn),
		LeaseClient: pb.NewLeaseClient(conn), ClusterClient: pb.NewClusterClient(conn),
		MaintenanceClient: pb.NewMaintenanceClient(conn)}
}

func (l *strictLoad) repeat(t *testing.T, m *clustertest.Member, pause time.Duration,
	call func(context.Context) error) {
	l.workers.Go(func() {
		for ; !l.stopped.Load(); time.Sleep(pause) {
			ctx, cancel := context.WithTimeout(context.Background(), limit)
			err := call(ctx)
			cancel()
			if err != nil {
				t.Errorf("a request to %s failed: %v", m, err)
				return
			}
		}
	})
}

// progress waits for rounds that began after the call.
func (l *strictLoad) progress(t *testing.T) {
	t.Helper()
	for i := range l.rounds {
		want := l.rounds[i].Load() + 2
		harness.Eventually(t, limit, "the load progresses", func() error {
			if t.Failed() {
				t.FailNow()
			}
			if got := l.rounds[i].Load(); got < want {
				return fmt.Errorf("%d of %d rounds", got, want)
			}
			return nil
		})
	}
}

func (l *strictLoad) stop() (rounds int64) {
	l.stopped.Store(true)
	l.workers.Wait()
	for i := range l.rounds {
		rounds += l.rounds[i].Load()
	}
	return rounds
}

// keyWatch is a watch on one key. It does not reconnect.
type keyWatch struct {
	key    []byte
	stream pb.Watch_WatchClient
}

func openWatch(t *testing.T, client pb.WatchClient, key string) keyWatch {
	t.Helper()
	stream, err := client.Watch(harness.Context(t, 5*limit))
	must(t, err)
	create := &pb.WatchCreateRequest{Key: []byte(key)}
	must(t, stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}))
	_, err = stream.Recv()
	must(t, err)
	return keyWatch{create.Key, stream}
}

// roundTrip writes the key and waits for its event.
func (w keyWatch) roundTrip(ctx context.Context, kv pb.KVClient) error {
	put, err := kv.Put(ctx, &pb.PutRequest{Key: w.key})
	if err != nil {
		return err
	}
	return w.expect(put.Header.Revision)
}

func (w keyWatch) expect(revision int64) error {
	r, err := w.stream.Recv()
	if err == nil && (len(r.Events) != 1 || r.Events[0].Kv.ModRevision != revision) {
		return fmt.Errorf("the watch received %v, want revision %d", r, revision)
	}
	return err
}
