//go:build slow

package tls

import (
	"io"
	"net"
	"sync"
	"testing"

	"troupe/integration/clustertest"
)

// relays forward TCP connections to the peer ports, so that a test can force new handshakes without a restart.
type relays struct {
	mu    sync.Mutex
	conns []net.Conn
}

// relayPeers makes the members of an unstarted cluster advertise a relay each.
func relayPeers(t *testing.T, c *clustertest.Cluster) *relays {
	r := &relays{}
	for _, m := range c.Members {
		l := listen(t)
		go r.serve(l, endpointOf(m.PeerURL).address)
		m.PeerURL = "https://" + l.Addr().String()
	}
	for _, m := range c.Members {
		m.SetArgs("--initial-cluster", c.InitialCluster())
	}
	return r
}

func (r *relays) serve(l net.Listener, target string) {
	forward := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		to.Close()
	}
	for {
		in, err := l.Accept()
		if err != nil {
			return
		}
		out, err := net.Dial("tcp", target)
		if err != nil {
			in.Close()
			continue
		}
		r.mu.Lock()
		r.conns = append(r.conns, in, out)
		r.mu.Unlock()
		go forward(in, out)
		go forward(out, in)
	}
}

// disconnect closes every open peer connection.
func (r *relays) disconnect() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, conn := range r.conns {
		conn.Close()
	}
	r.conns = nil
}
