package conn

import (
	"net"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// growingListener's connections pass their writes through a window whose clock stands still.
type growingListener struct {
	net.Listener
	grown atomic.Int64
}

func (l *growingListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return &growingConn{Conn: c, grown: &l.grown}, err
}

type growingConn struct {
	net.Conn
	window window
	grown  *atomic.Int64
}

func (c *growingConn) Write(p []byte) (int, error) {
	c.window.raise(p, func() time.Time { return time.Unix(1, 0) })
	c.grown.Store(int64(c.window.grown))
	return c.Conn.Write(p)
}

func TestWindow_GrowsUnderTheRealLibrary(t *testing.T) {
	const uploads, uploadBytes = 4, 1 << 20
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	listener := &growingListener{Listener: socket}
	server := grpc.NewServer(grpc.StaticConnWindowSize(WindowBytes), grpc.StaticStreamWindowSize(uploadBytes),
		grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
			var request wrapperspb.BytesValue
			if err := stream.RecvMsg(&request); err != nil {
				return err
			}
			return stream.SendMsg(wrapperspb.Int64(int64(len(request.Value))))
		}))
	defer server.Stop()
	go func() { _ = server.Serve(listener) }()
	client, err := grpc.NewClient("passthrough:///"+socket.Addr().String(),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for range uploads {
		var received wrapperspb.Int64Value
		err := client.Invoke(t.Context(), "/test/Upload", wrapperspb.Bytes(make([]byte, uploadBytes)), &received)
		if err != nil || received.Value != uploadBytes {
			t.Fatalf("the server received %d bytes: %v", received.Value, err)
		}
	}
	if grown := listener.grown.Load(); grown < (uploads-1)*uploadBytes || grown > uploads*uploadBytes {
		t.Errorf("the window grew by %d bytes while %d arrived", grown, uploads*uploadBytes)
	}
}
