package bootstrap

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"troupe/proto"
	"troupe/raftactor/transport/peerapi"
)

const urlA, urlB, urlC = "http://a.test:2380", "http://b.test:2380", "http://c.test:2380"

// network fakes the peers and DNS. A peer without a view accepts requests and never answers.
type network struct {
	server    string
	mu        sync.Mutex
	cluster   proto.ClusterID
	views     map[string][]proto.Member
	version   string
	downgrade bool
	hosts     map[string]string
	services  map[string][]*net.SRV
	lookups   int
	// latency is how long a peer takes to answer.
	latency time.Duration
}

// after changes the network once the fake clock has advanced by d.
func (n *network) after(d time.Duration, change func()) {
	time.AfterFunc(d, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		change()
	})
}

func (n *network) Members(ctx context.Context, url string) ([]proto.Member, proto.ClusterID, error) {
	n.mu.Lock()
	members := n.views[url]
	n.mu.Unlock()
	if members == nil {
		<-ctx.Done()
	}
	select {
	case <-time.After(n.latency):
	case <-ctx.Done():
	}
	return members, n.cluster, ctx.Err()
}

func (n *network) Version(context.Context, string) (peerapi.Versions, error) {
	return peerapi.Versions{Server: n.server, Cluster: n.version}, nil
}

func (n *network) DowngradeEnabled(context.Context, string) (bool, error) { return n.downgrade, nil }

func (n *network) LookupNetIP(_ context.Context, _, host string) ([]netip.Addr, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lookups++
	if n.hosts[host] == "" {
		return nil, &net.DNSError{Name: host, Err: "no such host"}
	}
	return []netip.Addr{netip.MustParseAddr(n.hosts[host])}, nil
}

func (n *network) LookupSRV(_ context.Context, service, protocol, domain string) (string, []*net.SRV, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	name := "_" + service + "._" + protocol + "." + domain
	if n.services[name] == nil {
		return "", nil, &net.DNSError{Name: name, Err: "no such host"}
	}
	return name, n.services[name], nil
}

// run runs a subtest on a fake clock, as member c of the cluster a, b, c.
func run(t *testing.T, name string, test func(*testing.T, *Config, *network)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := &network{cluster: 7, version: "3.7.0", views: map[string][]proto.Member{}, hosts: map[string]string{},
				services: map[string][]*net.SRV{}}
			test(t, &Config{
				Name: "c", AdvertisePeerURLs: []string{urlC}, Token: "etcd-cluster", Version: "3.7.3", MaxLearners: 1,
				Cluster:        map[string][]string{"a": {urlA}, "b": {urlB}, "c": {urlC}},
				RequestTimeout: 3 * time.Second, RetryInterval: time.Second, RetryTimeout: 30 * time.Second,
				Peers: n, Resolver: n, Logger: zerolog.Nop(),
			}, n)
		})
	})
}

func added(id proto.MemberID, url string) proto.Member {
	return proto.Member{ID: id, PeerURLs: []string{url}}
}

func started(id proto.MemberID, url string) proto.Member {
	return proto.Member{ID: id, PeerURLs: []string{url}, ClientURLs: []string{"http://client.test:2379"}}
}

// with returns a membership of a, b and the given members.
func with(members ...proto.Member) []proto.Member {
	return append(members, started(1, urlA), started(2, urlB))
}

// wantError checks that err contains the text, or is nil if the text is empty.
func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if (err == nil) != (text == "") || err != nil && !strings.Contains(err.Error(), text) {
		t.Fatalf("got error %v, want %q", err, text)
	}
}
