package clustertest

import (
	"context"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"troupe/integration/harness"
)

// Cut silently drops raft messages from one member to another; the opposite direction keeps working. Peer calls that
// need an answer, such as lease renewals, hang in both directions. Both members still count as live.
func (c *Cluster) Cut(from, to *Member) {
	c.requireProxies()
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	c.network.cuts[link{from, to}] = true
}

// Isolate cuts both directions between a group and all other members. Clients still reach the group, but its members
// do not count as live.
func (c *Cluster) Isolate(group ...*Member) {
	for _, m := range group {
		m.isolated = true
		for _, other := range c.Others(group...) {
			c.Cut(m, other)
			c.Cut(other, m)
		}
	}
}

// ExemptFromLiveness keeps members from counting as live until Heal, for a fault under which they run but cannot serve.
func (c *Cluster) ExemptFromLiveness(group ...*Member) {
	for _, m := range group {
		m.isolated = true
	}
}

// Heal ends all partitions. Connections that lost data are closed.
func (c *Cluster) Heal() {
	for _, m := range c.Members {
		m.isolated = false
		if m.proxy != nil {
			m.proxy.open()
		}
	}
	n := c.network
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.cuts)
	clear(n.broken)
	clear(n.rates)
	close(n.healed)
	n.healed = make(chan struct{})
}

var errCut = errors.New("the link was cut")

// link is one direction between two members.
type link struct{ from, to *Member }

// identity lets a proxy recognize a member's requests.
type identity struct {
	id  string
	pid int
}

// network is the state that the proxies of a cluster share.
type network struct {
	mu      sync.Mutex
	members map[*Member]identity
	cuts    map[link]bool   // data is dropped
	broken  map[link]bool   // connections are closed
	rates   map[*Member]int // in bytes a second, by receiver
	calls   map[*peerCall]bool
	healed  chan struct{} // closed and replaced by Heal
}

func newNetwork() *network {
	return &network{
		members: map[*Member]identity{}, cuts: map[link]bool{}, broken: map[link]bool{},
		calls: map[*peerCall]bool{}, healed: make(chan struct{}), rates: map[*Member]int{},
	}
}

func (n *network) identify(m *Member) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.members[m] = identity{strconv.FormatUint(m.ID, 16), m.Pid()}
}

// startProxy starts a proxy in front of a member's peer port and returns its URL.
func (n *network) startProxy(t testing.TB, target *Member) string {
	t.Helper()
	address, host := harness.FreeAddress(t), strings.TrimPrefix(target.Server.PeerURL, "http://")
	transport := &http.Transport{DisableCompression: true, DialContext: delayedDialer(target.cluster.options.Delay)}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, abort := context.WithCancel(r.Context())
		defer abort()
		r = r.WithContext(ctx)
		call := &peerCall{target, senderMatcher(r), abort}
		defer n.forget(call)
		if !n.admit(call) {
			panic(http.ErrAbortHandler)
		}
		pass := n.gate(r, call)
		if pass() != nil {
			panic(http.ErrAbortHandler)
		}
		isTarget := func(m *Member, _ identity) bool { return m == target }
		isCaller := func(_ *Member, who identity) bool { return call.isSender(who) }
		r.Body = gatedBody{throttledBody{r.Body, ctx, n, isTarget}, pass}
		proxy := httputil.ReverseProxy{
			Rewrite: func(p *httputil.ProxyRequest) { p.Out.URL.Scheme, p.Out.URL.Host = "http", host },
			ModifyResponse: func(response *http.Response) error {
				response.Body = gatedBody{throttledBody{response.Body, ctx, n, isCaller}, pass}
				return nil
			},
			// A dead member must look like a broken connection, not like a server that answers 502.
			ErrorHandler: func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) },
			ErrorLog:     log.New(io.Discard, "", 0), Transport: transport, FlushInterval: -1,
		}
		proxy.ServeHTTP(w, r)
	})}
	server.BaseContext = func(net.Listener) context.Context { return t.Context() }
	server.ConnContext = withClientSocket
	target.proxy = &proxyPort{t: t, address: address, server: server}
	target.proxy.open()
	t.Cleanup(func() {
		_ = server.Close()
		transport.CloseIdleConnections()
	})
	return "http://" + address
}

// gate returns a function that returns nil while the request's data may flow. Otherwise that function hangs until the
// partition or the request ends.
func (n *network) gate(r *http.Request, call *peerCall) func() error {
	// A stream carries messages in its response; the pipeline and snapshots carry them in the request.
	usesRequest := !strings.HasPrefix(r.URL.Path, "/raft/stream/")
	usesResponse := r.URL.Path != "/raft" && r.URL.Path != "/raft/snapshot"
	return func() error {
		var cutOff []identity
		n.mu.Lock()
		for m, who := range n.members {
			if usesRequest && n.cuts[link{m, call.target}] || usesResponse && n.cuts[link{call.target, m}] {
				cutOff = append(cutOff, who)
			}
		}
		healed := n.healed
		n.mu.Unlock()
		if !slices.ContainsFunc(cutOff, call.isSender) {
			return nil
		}
		select {
		case <-healed:
		case <-r.Context().Done():
		}
		return errCut
	}
}

// gatedBody drops what it has read unless pass allows it through.
type gatedBody struct {
	io.ReadCloser
	pass func() error
}

func (b gatedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if cut := b.pass(); cut != nil {
		return 0, cut
	}
	return n, err
}
