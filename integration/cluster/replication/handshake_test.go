//go:build slow

package replication

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/testpki"
)

// discardingProxy accepts connections at all times, but loses their bytes while discards is set.
type discardingProxy struct {
	discards atomic.Bool
	// swallowed counts the connections that were accepted meanwhile, and are still open.
	swallowed atomic.Int32
}

func (p *discardingProxy) serve(l net.Listener, target string) {
	for {
		client, err := l.Accept()
		if err != nil {
			return
		}
		server, err := net.Dial("tcp", target)
		if err != nil {
			client.Close()
			continue
		}
		go p.relay(server, client)
		go func() {
			if p.discards.Load() {
				p.swallowed.Add(1)
				defer p.swallowed.Add(-1)
			}
			p.relay(client, server)
		}()
	}
}

func (p *discardingProxy) relay(from, to net.Conn) {
	defer to.Close()
	buffer := make([]byte, 32<<10)
	for {
		n, err := from.Read(buffer)
		if err == nil && !p.discards.Load() {
			_, err = to.Write(buffer[:n])
		}
		if err != nil {
			return
		}
	}
}

// With -v it logs how long the member takes to serve again.
func TestSnapshot_DoesNotWaitForASwallowedHandshake(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{Kinds: clustertest.Of(3, harness.Troupe), CA: testpki.NewCA("peers"),
		Args: shortLog})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	proxy, leader, behind := new(discardingProxy), c.Members[0], c.Members[2]
	go proxy.serve(l, strings.TrimPrefix(behind.PeerURL, "https://"))
	behind.PeerURL = "https://" + l.Addr().String()
	for _, m := range c.Members {
		m.SetArgs("--initial-cluster", c.InitialCluster())
	}
	c.Start(t)
	c.MoveLeader(t, leader)

	proxy.discards.Store(true)
	outage := time.After(7 * time.Second)
	behind.Kill(t)
	c.AdvanceLog(t, 500)
	behind.Launch(t)
	<-outage
	// Without further attempts, two peers would have two streams, two pipeline requests and a probe each.
	harness.Eventually(t, clustertest.Timeout, "further handshakes", func() error {
		if n := proxy.swallowed.Load(); n <= 16 {
			return fmt.Errorf("%d hang", n)
		}
		return nil
	})
	proxy.discards.Store(false)
	healed := time.Now()
	clustertest.Retry(t, "read", func(ctx context.Context) error {
		_, err := behind.API.Range(ctx, &pb.RangeRequest{Key: []byte("k")})
		return err
	})
	t.Logf("the member serves %v after the proxy has healed", time.Since(healed))
	behind.WaitSnapshots(t, 1)
}
