//go:build slow

package mirror

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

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

// recheckAfter is --recheck-after where writes land late.
const recheckAfter = 5 * time.Second

// delayer stands before a destination's members. It can answer a write with a timeout, and apply it later.
type delayer struct {
	mu     sync.Mutex
	armed  bool
	held   func(context.Context) error
	heldAt time.Time
}

// front returns the address of a proxy for a member.
func (d *delayer) front(t *testing.T, member pb.KVClient) string {
	listener := listen(t)
	server := grpc.NewServer()
	pb.RegisterKVServer(server, delayedKV{delayer: d, member: member})
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	return listener.Addr().String()
}

// holdNext calls write until a write of the mirror is held.
func (d *delayer) holdNext(t *testing.T, write func()) {
	d.mu.Lock()
	d.armed = true
	d.mu.Unlock()
	harness.Eventually(t, patience, "a write to hold", func() error {
		write()
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.armed {
			return errors.New("none has come")
		}
		return nil
	})
}

// land applies the held write, unless the machine was so slow that the mirror no longer has to expect it.
func (d *delayer) land(t *testing.T) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if time.Since(d.heldAt) >= recheckAfter {
		return errors.New("the write is older than --recheck-after")
	}
	return d.held(harness.Context(t, patience))
}

func pass[Q, R any](ctx context.Context, d *delayer, request Q, write bool,
	call func(context.Context, Q, ...grpc.CallOption) (*R, error),
) (*R, error) {
	d.mu.Lock()
	if !d.armed || !write {
		d.mu.Unlock()
		return call(ctx, request)
	}
	defer d.mu.Unlock()
	d.armed = false
	d.heldAt = time.Now()
	d.held = func(ctx context.Context) error {
		_, err := call(ctx, request)
		return err
	}
	return nil, rpctypes.ErrGRPCTimeout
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
