package sockets

import (
	"errors"
	"net"
	"syscall"
	"testing"

	"troupe/cmd/node/internal/config"
)

func TestListen_TellsAServerFromAnOutgoingConnection(t *testing.T) {
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	outgoing, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}}).Dial("tcp", server.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer outgoing.Close()
	const free = "127.0.0.1:0"
	served, held := server.Addr().String(), outgoing.LocalAddr().String()
	for name, c := range map[string]struct {
		client, peer, metrics string
		isServed              bool
	}{
		"a server on the client port":     {served, free, free, true},
		"a server on the peer port":       {free, served, free, true},
		"a server on the metrics port":    {free, free, served, false},
		"a connection from a client port": {held, free, free, false},
		"a connection from a peer port":   {free, held, free, false},
	} {
		cfg := config.Default()
		cfg.ListenClientURLs = config.MustURLs("http://" + c.client)
		cfg.ListenPeerURLs = config.MustURLs("http://" + c.peer)
		cfg.ListenMetricsURLs = config.MustURLs("http://" + c.metrics)
		_, err := Listen(&cfg)
		if !errors.Is(err, syscall.EADDRINUSE) || errors.As(err, new(PortServedError)) != c.isServed {
			t.Errorf("%s: %v", name, err)
		}
	}
	port := server.Addr().(*net.TCPAddr).Port
	for _, ip := range []string{"0.0.0.0", "::"} {
		if !mayHaveListener(&net.TCPAddr{IP: net.ParseIP(ip), Port: port}) {
			t.Errorf("%s does not overlap a listener on 127.0.0.1", ip)
		}
	}
}
