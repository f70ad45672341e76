package clustertest

import (
	"context"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// Cut silently drops raft messages from one member to another; the opposite direction keeps working. Peer calls that
// need an answer, such as lease renewals, hang in both directions. Both members still count as live.
func (c *Cluster) Cut(from, to *Member) {
	if !c.options.Partitions {
		panic("clustertest: Options.Partitions is not set")
	}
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

// Heal ends all partitions. Connections that lost data are closed.
func (c *Cluster) Heal() {
	for _, m := range c.Members {
		m.isolated = false
	}
	n := c.network
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.cuts)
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
	cuts    map[link]bool
	healed  chan struct{} // closed and replaced by Heal
}

func newNetwork() *network {
	return &network{members: map[*Member]identity{}, cuts: map[link]bool{}, healed: make(chan struct{})}
}

func (n *network) identify(m *Member) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.members[m] = identity{strconv.FormatUint(m.ID, 16), m.Pid()}
}

// startProxy starts a proxy in front of a member's peer port and returns its URL.
func (n *network) startProxy(t testing.TB, target *Member) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	host, transport := strings.TrimPrefix(target.Server.PeerURL, "http://"), &http.Transport{DisableCompression: true}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		pass := func() error { return n.pass(r, target) }
		if pass() != nil {
			panic(http.ErrAbortHandler)
		}
		r.Body = gatedBody{r.Body, pass}
		proxy := httputil.ReverseProxy{
			Rewrite: func(p *httputil.ProxyRequest) { p.Out.URL.Scheme, p.Out.URL.Host = "http", host },
			ModifyResponse: func(response *http.Response) error {
				response.Body = gatedBody{response.Body, pass}
				return nil
			},
			// A dead member must look like a broken connection, not like a server that answers 502.
			ErrorHandler: func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) },
			ErrorLog:     log.New(io.Discard, "", 0), Transport: transport, FlushInterval: -1,
		}
		proxy.ServeHTTP(w, r)
	})}
	server.BaseContext = func(net.Listener) context.Context { return t.Context() }
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() {
		_ = server.Close()
		transport.CloseIdleConnections()
	})
	return "http://" + listener.Addr().String()
}

// pass returns nil if the request's data may flow. Otherwise it hangs until the partition or the request ends.
func (n *network) pass(r *http.Request, target *Member) error {
	n.mu.Lock()
	blocked, healed := len(n.cuts) > 0 && n.blocked(r, target), n.healed
	n.mu.Unlock()
	if !blocked {
		return nil
	}
	select {
	case <-healed:
	case <-r.Context().Done():
	}
	return errCut
}

// blocked reports whether a cut affects the request. The caller holds mu.
func (n *network) blocked(r *http.Request, target *Member) bool {
	// A stream carries messages in its response; the pipeline and snapshots carry them in the request.
	usesRequest := !strings.HasPrefix(r.URL.Path, "/raft/stream/")
	usesResponse := r.URL.Path != "/raft" && r.URL.Path != "/raft/snapshot"
	from := r.Header.Get("X-Server-From")
	for m, who := range n.members {
		cut := usesRequest && n.cuts[link{m, target}] || usesResponse && n.cuts[link{target, m}]
		if cut && (from == who.id || from == "" && sentBy(r, who.pid)) {
			return true
		}
	}
	return false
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
