//go:build slow

package tls

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/testpki"
)

// etcd-io/etcd#15402. Lag is counted in range responses that overtake an event, which does not depend on the
// machine's speed.
func TestLargeRangesDoNotStarveAWatch(t *testing.T) {
	harness.Slow(t)
	const readers, rangesEach, megabytes = 20, 4, 10
	s := harness.Start(t, harness.Options{CA: testpki.NewCA("ca"), Args: quickStart})
	ctx, shared, writer := harness.Context(t, 3*limit), s.Conn(t), pb.NewKVClient(s.Conn(t))
	for i := range megabytes {
		_, err := writer.Put(ctx, &pb.PutRequest{Key: fmt.Append(nil, "big/", i), Value: make([]byte, 1e6)})
		must(t, err)
	}
	watch := openWatch(t, pb.NewWatchClient(shared), "watched")
	var done atomic.Int64
	var ranges sync.WaitGroup
	defer ranges.Wait()
	for range readers {
		ranges.Go(func() {
			for range rangesEach {
				r, err := pb.NewKVClient(shared).Range(ctx, &pb.RangeRequest{Key: []byte("big/"), RangeEnd: []byte("big0")})
				if len(r.GetKvs()) != megabytes {
					t.Errorf("range: %d keys, %v", len(r.GetKvs()), err)
				}
				done.Add(1)
			}
		})
	}
	var events, overtaken int64
	var lag time.Duration
	for ; done.Load() < readers*rangesEach; events++ {
		put, err := writer.Put(ctx, &pb.PutRequest{Key: watch.key})
		must(t, err)
		before, began := done.Load(), time.Now()
		must(t, watch.expect(put.Header.Revision))
		overtaken, lag = max(overtaken, done.Load()-before), max(lag, time.Since(began))
		time.Sleep(10 * time.Millisecond)
	}
	t.Logf("%d events; the worst lag was %d ranges and %v", events, overtaken, lag)
	if overtaken > 2*readers {
		t.Errorf("%d ranges overtook one event", overtaken)
	}
}

// etcd-io/etcd#11555.
func TestTrustedCAFileIsReloaded(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "CA files are reloaded")
	oldCA, newCA := testpki.NewCA("old"), testpki.NewCA("new")
	s := harness.Start(t, harness.Options{CA: oldCA, Args: quickStart})
	session := s.Conn(t)
	watch := openWatch(t, pb.NewWatchClient(session), "key")
	// A session ticket must not outlive the trust in its CA.
	oldClient, newClient := s.TLS.Clone(), newCA.Issue(testpki.Local("client")).ClientConfig(oldCA)
	oldClient.ClientSessionCache = tls.NewLRUClientSessionCache(1)
	waitRejected(t, s, newClient)
	must(t, endpointOf(s.URL).get(harness.Context(t, limit), oldClient, "/version"))

	must(t, s.Certs.SetTrusted(newCA))
	waitAccepted(t, s, newClient)
	waitAccepted(t, s, oldClient) // its CA was replaced, and is withdrawn next
	must(t, s.Certs.SetTrusted(oldCA, newCA))
	waitAccepted(t, s, oldClient)
	must(t, watch.roundTrip(harness.Context(t, limit), pb.NewKVClient(session)))
	must(t, s.Certs.SetTrusted(newCA))
	waitRejected(t, s, oldClient)

	must(t, testpki.Replace(s.Certs.CA, []byte("-----BEGIN CERTIFICATE-----\nMIIB")))
	waitAccepted(t, s, newClient)
	waitLog(t, s, `"warn"`, s.Certs.CA)
	waitAccepted(t, s, newClient)
	waitRejected(t, s, oldClient)
}

// etcd-io/etcd#15740.
func TestExpiredCertificatesAreReplacedWithoutRestart(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "a half-replaced pair leaves the old one in use")
	ca, spec := testpki.NewCA("ca"), testpki.Local("stale-member")
	spec.NotAfter = time.Now().Add(-time.Hour)
	expired, renewed := ca.Issue(spec), ca.Issue(testpki.Local("renewed"))
	c := launchWith(t, ca, expired)
	// This client accepts the expired certificate only.
	pinned := renewed.ClientConfig()
	pinned.RootCAs.AddCert(expired.Cert)
	pinned.Time = func() time.Time { return spec.NotAfter.Add(-time.Hour) }
	for _, m := range c.Members {
		waitLog(t, m.Server, "x509: certificate has expired", spec.CN, expired.Cert.SerialNumber.Text(16))
		must(t, testpki.Replace(m.Certs.Cert, renewed.CertPEM()))
	}
	for _, m := range c.Members {
		waitLog(t, m.Server, `"warn"`, m.Certs.Cert, "does not match")
		must(t, endpointOf(m.PeerURL).get(harness.Context(t, limit), pinned, "/version"))
		must(t, testpki.Replace(m.Certs.Key, renewed.KeyPEM()))
	}
	checkRecovery(t, c)
}

// etcd-io/etcd#15949.
func TestAnotherNodesCertificateIsReported(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "a member checks its own certificate")
	ca := testpki.NewCA("ca")
	copied := ca.Issue(testpki.Spec{CN: "other-node", Hosts: []string{"127.0.0.2"}})
	c := launchWith(t, ca, copied)
	for _, m := range c.Members {
		waitLog(t, m.Server, `"warn"`, "advertised", m.Certs.Cert, "127.0.0.1")
		waitLog(t, m.Server, "rejected connection")
	}
	for _, m := range c.Members {
		must(t, m.Certs.SetLeaf(ca.Issue(testpki.Local(m.Name))))
	}
	checkRecovery(t, c)

	m := c.Members[0]
	must(t, m.Certs.SetLeaf(ca.Issue(testpki.Spec{CN: "third-node", Hosts: []string{"127.0.0.3"}})))
	waitLog(t, m.Server, `"warn"`, "advertised", m.Certs.Cert, "127.0.0.1", "127.0.0.3")
	for _, url := range []string{m.Server.URL, m.Server.PeerURL} { // the previous certificate is still in use
		must(t, endpointOf(url).get(harness.Context(t, limit), m.TLS, "/version"))
	}
}

// launchWith launches three members that share a certificate, without waiting for them.
func launchWith(t *testing.T, ca *testpki.CA, leaf *testpki.Leaf) *clustertest.Cluster {
	c := clustertest.New(t, clustertest.Options{CA: ca, Args: []string{"--election-timeout=3000"}})
	for _, m := range c.Members {
		must(t, m.Certs.SetLeaf(leaf))
		m.Launch(t)
	}
	return c
}

func checkRecovery(t *testing.T, c *clustertest.Cluster) {
	t.Helper()
	for _, m := range c.Members {
		m.WaitReady(t)
	}
	c.AdvanceLog(t, 1)
	c.Converge(t)
	checkProtocols(t, c.Leader(t).Server)
}

// etcd-io/etcd#16590.
func TestJSONWorksWithAServerOnlyCertificate(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "the JSON gateway does not dial its own server")
	serverCA, clientCA, spec := testpki.NewCA("servers"), testpki.NewCA("clients"), testpki.Local("server")
	spec.Usage = x509.ExtKeyUsageServerAuth
	s := harness.New(t, harness.Options{CA: clientCA, Args: quickStart})
	must(t, s.Certs.SetLeaf(serverCA.Issue(spec)))
	s.TLS = clientCA.Issue(testpki.Spec{CN: "client"}).ClientConfig(serverCA)
	s.Start(t)
	checkProtocols(t, s)
	if s.Log().Contains("rejected connection") {
		t.Error("the server logged a rejected connection")
	}
}
