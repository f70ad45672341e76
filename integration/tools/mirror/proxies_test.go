//go:build slow

package mirror

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func listen(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", harness.FreeAddress(t))
	must(t, err)
	t.Cleanup(func() { l.Close() })
	return l
}

// link is a TCP proxy that can be cut.
type link struct {
	address string
	mu      sync.Mutex
	target  string
	isCut   bool
	open    []net.Conn
}

func newLink(t *testing.T, target string) *link {
	listener := listen(t)
	l := &link{address: listener.Addr().String(), target: target}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			l.serve(client)
		}
	}()
	return l
}

func (l *link) serve(client net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isCut {
		client.Close()
		return
	}
	server, err := net.Dial("tcp", l.target)
	if err != nil {
		client.Close()
		return
	}
	l.open = append(l.open, client)
	pipe := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		to.Close()
	}
	go pipe(client, server)
	go pipe(server, client)
}

func (l *link) cut() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isCut = true
	for _, c := range l.open {
		c.Close()
	}
	l.open = nil
}

func (l *link) connect(target string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isCut = false
	l.target = target
}

// delayer stands before a destination's members. It can answer a write with a timeout, and apply it before or later.
type delayer struct {
	mu           sync.Mutex
	armed, loses bool
	held         func(context.Context) error
}

// front returns the address of a proxy for a member.
func (d *delayer) front(t *testing.T, member *grpc.ClientConn) string {
	listener := listen(t)
	server := grpc.NewServer()
	pb.RegisterKVServer(server, delayedKV{delayer: d, member: pb.NewKVClient(member)})
	pb.RegisterWatchServer(server, watches{member: pb.NewWatchClient(member)})
	pb.RegisterAuthServer(server, logins{member: pb.NewAuthClient(member)})
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	return listener.Addr().String()
}

type watches struct {
	pb.UnimplementedWatchServer
	member pb.WatchClient
}

func (w watches) Watch(client pb.Watch_WatchServer) error {
	ctx := client.Context()
	token := strings.Join(metadata.ValueFromIncomingContext(ctx, rpctypes.TokenFieldNameGRPC), "")
	member, err := w.member.Watch(clustertest.WithToken(ctx, token))
	if err != nil {
		return err
	}
	go func() {
		for {
			if r, err := client.Recv(); err != nil || member.Send(r) != nil {
				return
			}
		}
	}()
	for {
		r, err := member.Recv()
		if err == nil {
			err = client.Send(r)
		}
		if err != nil {
			return err
		}
	}
}

type logins struct {
	pb.UnimplementedAuthServer
	member pb.AuthClient
}

func (l logins) Authenticate(ctx context.Context, r *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	return l.member.Authenticate(ctx, r)
}

// loseNextResponse applies the next write, and answers it with a timeout.
func (d *delayer) loseNextResponse() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.loses = true
}

// holdNext calls write until a write of the mirror is held.
func (d *delayer) holdNext(t *testing.T, write func()) {
	d.mu.Lock()
	d.armed = true
	d.mu.Unlock()
	harness.Eventually(t, waitTimeout, "a write to hold", func() error {
		write()
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.armed {
			return errors.New("none has come")
		}
		return nil
	})
}

// land sends the held write.
func (d *delayer) land(t *testing.T) {
	d.mu.Lock()
	held := d.held
	d.mu.Unlock()
	clustertest.Retry(t, "a late write", held)
}

func pass[Q, R any](ctx context.Context, d *delayer, request Q, write bool,
	call func(context.Context, Q, ...grpc.CallOption) (*R, error),
) (*R, error) {
	token := strings.Join(metadata.ValueFromIncomingContext(ctx, rpctypes.TokenFieldNameGRPC), "")
	send := func(ctx context.Context) (*R, error) { return call(clustertest.WithToken(ctx, token), request) }
	d.mu.Lock()
	holds := write && d.armed
	loses := write && d.loses
	if holds {
		d.held = func(ctx context.Context) error {
			if _, err := send(ctx); !clustertest.NeedsLogin(err) {
				return err
			}
			return nil
		}
	}
	if write {
		d.armed, d.loses = false, false
	}
	d.mu.Unlock()
	if loses {
		_, _ = send(ctx)
	}
	if holds || loses {
		return nil, rpctypes.ErrGRPCTimeout
	}
	return send(ctx)
}

type delayedKV struct {
	pb.UnimplementedKVServer
	delayer *delayer
	member  pb.KVClient
}

func (k delayedKV) Range(ctx context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	return pass(ctx, k.delayer, r, false, k.member.Range)
}

func (k delayedKV) Put(ctx context.Context, r *pb.PutRequest) (*pb.PutResponse, error) {
	return pass(ctx, k.delayer, r, true, k.member.Put)
}

func (k delayedKV) Txn(ctx context.Context, r *pb.TxnRequest) (*pb.TxnResponse, error) {
	return pass(ctx, k.delayer, r, true, k.member.Txn)
}
