package capacity

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

const (
	// nearbyAddress sets healthy clients apart from the load, which comes from 127.0.0.1, as another host would be.
	nearbyAddress = "127.0.0.2"
	// receiveBufferBytes keeps the kernel from taking megabytes on behalf of a client that reads slowly or not at all.
	receiveBufferBytes = 128 << 10
)

// link is the network between a client and the member. The zero value is plain loopback.
type link struct {
	// from, if set, is the client's IP address.
	from string
	// bytesPerSecond, if set, limits what the client reads from its socket.
	bytesPerSecond int
	// suspension, if set, can stop the client's reads.
	suspension *suspension
}

// connect returns a plain gRPC connection, which repeats no call. It is closed when the context ends.
func (l link) connect(ctx context.Context, endpoint string, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	options = append(options, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(l.dial),
		grpc.WithDisableRetry(), grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(1<<30)))
	conn, err := grpc.NewClient("passthrough:///"+endpoint, options...)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	return conn, nil
}

func (l link) dial(ctx context.Context, endpoint string) (net.Conn, error) {
	var dialer net.Dialer
	if l.from != "" {
		dialer.LocalAddr = &net.TCPAddr{IP: net.ParseIP(l.from)}
	}
	conn, err := dialer.DialContext(ctx, "tcp", endpoint)
	if err != nil || l.bytesPerSecond == 0 && l.suspension == nil {
		return conn, err
	}
	if err := conn.(*net.TCPConn).SetReadBuffer(receiveBufferBytes); err != nil {
		conn.Close()
		return nil, err
	}
	return &linkConn{Conn: conn, link: l}, nil
}

// linkConn delays reads below gRPC, so that the member meets TCP's flow control whatever the HTTP/2 windows are.
type linkConn struct {
	net.Conn
	link link
	// free is when the link has carried all that was read so far.
	free time.Time
}

func (c *linkConn) Read(p []byte) (int, error) {
	// A link may make up for a late wake-up, but saves nothing while it is idle.
	const catchUp = 100 * time.Millisecond
	n, err := c.Conn.Read(p)
	if c.link.suspension != nil {
		c.link.suspension.wait()
	}
	if c.link.bytesPerSecond > 0 {
		if earliest := time.Now().Add(-catchUp); c.free.Before(earliest) {
			c.free = earliest
		}
		c.free = c.free.Add(time.Duration(n) * time.Second / time.Duration(c.link.bytesPerSecond))
		time.Sleep(time.Until(c.free))
	}
	return n, err
}

// suspension stops the reads of several clients, as SIGSTOP would.
type suspension struct{ resumed atomic.Pointer[chan struct{}] }

// begin stops the reads until resume is called.
func (s *suspension) begin() (resume func()) {
	resumed := make(chan struct{})
	s.resumed.Store(&resumed)
	return func() { close(resumed) }
}

func (s *suspension) wait() {
	if resumed := s.resumed.Load(); resumed != nil {
		<-*resumed
	}
}
