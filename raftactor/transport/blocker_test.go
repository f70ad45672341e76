package transport

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"

	"troupe/proto"
)

func named(name string, m proto.Member) proto.Member {
	m.Name = name
	return m
}

func TestBlocker(t *testing.T) {
	t.Parallel()
	secure := newTestTLS(t)
	for want, c := range map[string]struct {
		server  Handshaker
		cluster proto.ClusterID
	}{
		"its cluster ID is":                    {secure, testCluster + 1},
		"it rejects this member's certificate": {rejectingTLS{secure}, testCluster},
		"this member does not accept":          {newTestTLS(t), testCluster},
	} {
		a := startNode(t, 1, func(cfg *Config) { cfg.Dial.TLS = secure })
		b := startNode(t, 2, func(cfg *Config) { cfg.Cluster = c.cluster })
		a.know(named("two", memberAt(2, "https://"+b.serveTLS(t, c.server, "tcp", "127.0.0.1:0"))))
		eventually(t, want, func() bool { return strings.HasPrefix(a.Blocker(), "member two is running, but "+want) })
		if c.cluster != testCluster {
			b.waitLog(t, "--initial-cluster-token")
		}
		must(t, b.Stop(testContext(t)))
		eventually(t, "a stopped peer is no obstacle", func() bool { return a.Blocker() == "" })
	}
}

func TestStoppedPeerIsNamedInOneWarning(t *testing.T) {
	t.Parallel()
	a, b := startPair(t)
	a.know(named("two", b.self))
	must(t, b.Stop(testContext(t)))
	eventually(t, "all streams end", func() bool {
		return a.logged("lost TCP streaming connection") >= 4 && a.logged("peer became inactive") > 0
	})
	for _, line := range a.lines.all() {
		lost := strings.Contains(line, "lost TCP")
		if strings.Contains(line, `"error":"EOF"`) || lost && strings.Contains(line, `"warn"`) ||
			lost && !strings.Contains(line, `"remote-peer-name":"two"`) {
			t.Errorf("logged %s", line)
		}
	}
}

func TestUnresolved_EndsWhenThePeerHasAnAddress(t *testing.T) {
	t.Parallel()
	resolver := &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("no name server")
	}}
	a := startNode(t, 1, func(c *Config) { c.Dial.Resolver = resolver })
	a.know(memberAt(2, "http://absent.test:2380"))
	eventually(t, "the lookup fails", func() bool { return a.Unresolved(2) })
	a.know(memberAt(2, deadURL))
	eventually(t, "the connection is refused instead", func() bool { return !a.Unresolved(2) })
}
