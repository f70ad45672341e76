package conn

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"troupe/gateway/internal/conntest"
)

const emptySettings = "\x00\x00\x00\x04\x00\x00\x00\x00\x00"

const (
	request     = "GET / HTTP/1.1\r\n\r\n"
	http2Hello  = http2.ClientPreface + emptySettings
	settingsAck = "\x00\x00\x00\x04\x01\x00\x00\x00\x00"
)

// queue is a Server that collects its connections.
type queue chan net.Conn

func (q queue) Serve(l net.Listener) error {
	for {
		c, err := l.Accept()
		if err != nil {
			return err
		}
		_ = c.SetDeadline(time.Now().Add(time.Minute))
		q <- c
	}
}

func (q queue) next(t *testing.T) net.Conn {
	t.Helper()
	eventually(t, "the server gets a connection", func() bool { return len(q) > 0 })
	return <-q
}

type testPort struct {
	*Port
	grpcConns, httpConns queue
	addr                 string
}

// serve runs a port that has no budget.
func serve(t *testing.T, l net.Listener, options ...func(*Port)) testPort {
	p := testPort{grpcConns: make(queue, 100), httpConns: make(queue, 100), addr: l.Addr().String()}
	p.Port = newSet(t).NewPort(l, PortConfig{GRPC: p.grpcConns, HTTP: p.httpConns})
	for _, set := range options {
		set(p.Port)
	}
	ended := make(chan error, 1)
	go func() { ended <- p.Serve() }()
	t.Cleanup(func() {
		p.Close()
		eventually(t, "Serve returns", func() bool { return len(ended) > 0 })
		if err := <-ended; err != nil || p.Pending() != 0 {
			t.Errorf("%d pending after Close, %v", p.Pending(), err)
		}
	})
	return p
}

func twoConnections(p *Port) { p.set.Budget = descriptors(2) }

func serveTLS(t *testing.T) (p testPort, dial func() *tls.Conn) {
	certs := conntest.NewTLS(t)
	p = serve(t, &TLSListener{Listener: conntest.Listen(t), Handshake: certs.Handshake})
	return p, func() *tls.Conn { return tls.Client(conntest.Dial(t, p.addr), certs.Config("h2", "http/1.1")) }
}

func TestPort_ABurstOfClientsThatHaveSpokenLosesNone(t *testing.T) {
	l := conntest.Listen(t)
	for range 100 {
		send(t, conntest.Dial(t, l.Addr().String()), request)
	}
	p := serve(t, l, twoConnections)
	for range 100 {
		if n := p.Pending(); n > 2 {
			t.Errorf("%d pending", n)
		}
		served := p.httpConns.next(t)
		expect(t, served, request)
		_ = served.Close()
	}
}

func TestPort_TheOldestSilentConnectionIsEvicted(t *testing.T) {
	p := serve(t, conntest.Listen(t), twoConnections)
	oldest, second := conntest.Dial(t, p.addr), conntest.Dial(t, p.addr)
	send(t, conntest.Dial(t, p.addr), request)
	expect(t, p.httpConns.next(t), request)
	if _, err := io.ReadAll(oldest); os.IsTimeout(err) {
		t.Error("the oldest is still open")
	}
	send(t, second, request)
	expect(t, p.httpConns.next(t), request)
}

// headers returns a request header split over a HEADERS and a CONTINUATION frame.
func headers(contentType string) string {
	var block, out bytes.Buffer
	_ = hpack.NewEncoder(&block).WriteField(hpack.HeaderField{Name: "content-type", Value: contentType})
	frames := http2.NewFramer(&out, nil)
	_ = frames.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: block.Next(3)})
	_ = frames.WriteContinuation(1, true, block.Bytes())
	return out.String()
}

func TestDetect_TheFirstHTTP2RequestChoosesTheServer(t *testing.T) {
	p, dial := serveTLS(t)
	call, page := headers("application/grpc+proto"), headers("application/json")
	for _, c := range []struct {
		name, early, late, want string // early is sent before the server's SETTINGS arrive
		server                  queue
	}{
		{"gRPC at once", call, "", call, p.grpcConns},
		{"gRPC after SETTINGS", "", settingsAck + call, call, p.grpcConns},
		{"HTTP at once", page, settingsAck, page, p.httpConns},
		{"HTTP after SETTINGS", "", settingsAck + page, page, p.httpConns},
	} {
		t.Run(c.name, func(t *testing.T) {
			client := dial()
			send(t, client, http2Hello+c.early)
			expect(t, client, firstSettings)
			for i := range len(c.late) {
				send(t, client, c.late[i:i+1])
			}
			served := c.server.next(t)
			send(t, client, emptySettings)
			expect(t, served, http2Hello+c.want+emptySettings)
		})
	}
}

func TestDetect_WithoutARequestALPNChoosesTheServer(t *testing.T) {
	t.Parallel()
	certs := conntest.NewTLS(t)
	for _, c := range []struct {
		alpn  []string
		early int // bytes of the acknowledgement that are sent before the timeout
		grpc  bool
	}{
		{[]string{"h2"}, len(settingsAck), true},
		{[]string{"grpc-exp", "h2"}, len(settingsAck), true},
		{[]string{"h2", "http/1.1"}, len(settingsAck), false},
		{[]string{"h2", "http/1.1"}, 4, false},
	} {
		t.Run(fmt.Sprint(c.alpn, c.early), func(t *testing.T) {
			t.Parallel()
			p := serve(t, &TLSListener{Listener: conntest.Listen(t), Handshake: certs.Handshake})
			client := tls.Client(conntest.Dial(t, p.addr), certs.Config(c.alpn...))
			send(t, client, http2Hello+settingsAck[:c.early])
			expect(t, client, firstSettings)
			if c.early < len(settingsAck) {
				time.Sleep(firstRequestTimeout + time.Second/2)
				send(t, client, settingsAck[c.early:])
			}
			server := p.httpConns
			if c.grpc {
				server = p.grpcConns
			}
			served := server.next(t)
			send(t, client, emptySettings)
			expect(t, served, http2Hello+emptySettings)
		})
	}
}

func TestDetect_BuffersABoundedAmount(t *testing.T) {
	p, dial := serveTLS(t)
	client := dial()
	send(t, client, http2Hello)
	_, _ = client.Write(bytes.Repeat([]byte(emptySettings), 2*detectBytesMax/len(emptySettings)))
	if _, err := io.ReadAll(client); os.IsTimeout(err) || len(p.grpcConns) > 0 {
		t.Errorf("the connection was kept: %v", err)
	}
}
