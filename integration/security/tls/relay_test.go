//go:build slow

package tls

import (
	"io"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"troupe/integration/clustertest"
)

// relays forward TCP connections to the peer ports, so that a test can see which of them have ended.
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

// open returns the ends of the connections that are still relayed.
func (r *relays) open() []net.Conn {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.conns = slices.DeleteFunc(r.conns, func(c net.Conn) bool { return c.SetDeadline(time.Time{}) != nil })
	return slices.Clone(r.conns)
}
