package memberlist

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/net/dns/dnsmessage"
	"google.golang.org/grpc"
)

// resolveInTurn makes all names resolve to 127.0.0.N, with the next of the hosts for each lookup. The last one stays.
func resolveInTurn(t *testing.T, hosts []byte) {
	server, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var lookups atomic.Int64
	answer := func(m dnsmessage.Message, to net.Addr) {
		m.Response = true
		m.Authoritative = true
		if q := m.Questions[0]; q.Type == dnsmessage.TypeA {
			host := hosts[min(int(lookups.Add(1)), len(hosts))-1]
			m.Answers = []dnsmessage.Resource{{
				Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class},
				Body:   &dnsmessage.AResource{A: [4]byte{127, 0, 0, host}},
			}}
		}
		time.Sleep(50 * time.Millisecond) // lookups that begin meanwhile are merged with this one
		if packet, err := m.Pack(); err == nil {
			_, _ = server.WriteTo(packet, to) // it fails after the test
		}
	}
	go func() {
		for {
			packet := make([]byte, 1500)
			size, from, err := server.ReadFrom(packet)
			var m dnsmessage.Message
			if err != nil || m.Unpack(packet[:size]) != nil {
				return
			}
			go answer(m, from)
		}
	}()
	usual := net.DefaultResolver
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("udp", server.LocalAddr().String())
	}}
	t.Cleanup(func() {
		net.DefaultResolver = usual
		_ = server.Close()
	})
}

// startTwoOfThree puts member N on 127.0.0.N, all with the same port. The third accepts connections and stays silent.
func startTwoOfThree(t *testing.T) (port int, members []*pb.Member) {
	listeners := []net.Listener{listen(t)}
	port = listeners[0].Addr().(*net.TCPAddr).Port
	for _, host := range []string{"127.0.0.2", "127.0.0.3"} {
		listener, err := net.Listen("tcp", fmt.Sprint(host, ":", port))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { listener.Close() })
		listeners = append(listeners, listener)
	}
	for i, listener := range listeners {
		members = append(members, &pb.Member{ID: uint64(i + 1), ClientURLs: []string{"http://" + listener.Addr().String()}})
	}
	for i, listener := range listeners[:2] {
		header := &pb.ResponseHeader{ClusterId: 1, MemberId: members[i].ID}
		s := &soleMember{list: &pb.MemberListResponse{Header: header, Members: members}}
		server := grpc.NewServer()
		pb.RegisterClusterServer(server, s)
		pb.RegisterMaintenanceServer(server, s)
		go func() { _ = server.Serve(listener) }()
		t.Cleanup(server.Stop)
	}
	return port, members
}

func TestForwarded_TakesANameWithSeveralAddressesForABalancer(t *testing.T) {
	port, members := startTwoOfThree(t)
	// Two lookups come before the first probe.
	for name, c := range map[string]struct {
		hosts     []byte
		forwarded int
	}{
		"one address":                    {[]byte{1}, 1},
		"the first probe finds no other": {[]byte{1, 1, 1, 2}, 0},
		"the first probe gets no answer": {[]byte{1, 1, 3, 2}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			resolveInTurn(t, c.hosts)
			e := envWith(t, fmt.Sprint("--endpoints=members.test.:", port), "--command-timeout=1m")
			ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second) // gRPC gives a connection up after 20 s
			defer cancel()
			if got := Forwarded(ctx, e, members); len(got) != c.forwarded || ctx.Err() != nil {
				t.Errorf("got %v; the caller's context: %v", got, ctx.Err())
			}
		})
	}
}
