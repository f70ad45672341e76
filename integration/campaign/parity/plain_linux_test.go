//go:build long

package parity

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
)

// plainClient stands for the clients of other languages. It has one address, one keepalive stream and one watch. It
// reopens no stream and repeats no call.
type plainClient struct {
	*tally
	conn  *grpc.ClientConn
	login metadata.MD
	lease clientv3.LeaseID
	// watched is closed when the watch has ended or has reported lastKey.
	watched chan struct{}
}

// startPlain takes the lease and opens the streams. They last for lifetime, and ctx bounds their start.
func (r *run) startPlain(lifetime, ctx context.Context, m *member) (*plainClient, error) {
	security := insecure.NewCredentials()
	if r.tls != nil {
		security = credentials.NewTLS(r.tls)
	}
	_, address, _ := strings.Cut(m.url, "://")
	conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(security),
		grpc.WithDisableRetry())
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	p := &plainClient{tally: r.tally, conn: conn, watched: make(chan struct{})}
	if r.loggedIn {
		response, err := pb.NewAuthClient(conn).Authenticate(ctx, &pb.AuthenticateRequest{Name: "root", Password: password})
		if err != nil {
			return nil, err
		}
		p.login = metadata.Pairs(rpctypes.TokenFieldNameGRPC, response.Token)
	}
	streams := metadata.NewOutgoingContext(lifetime, p.login)
	return p, errors.Join(p.hold(streams), p.watch(streams))
}

func (p *plainClient) hold(ctx context.Context) error {
	leases := pb.NewLeaseClient(p.conn)
	granted, err := leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: leaseSeconds})
	if err != nil {
		return err
	}
	p.lease = clientv3.LeaseID(granted.ID)
	stream, err := leases.LeaseKeepAlive(ctx)
	if err != nil {
		return err
	}
	go func() {
		var err error
		for err == nil && sleep(ctx, leaseSeconds*time.Second/3) {
			_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: granted.ID}) // Recv has the error
			_, err = stream.Recv()
		}
		p.count(PlainRenewals, err)
	}()
	return nil
}

func (p *plainClient) watch(ctx context.Context) error {
	stream, err := pb.NewWatchClient(p.conn).Watch(ctx)
	if err != nil {
		return err
	}
	_ = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{ // Recv has the error
		CreateRequest: &pb.WatchCreateRequest{Key: []byte(watchedPrefix), RangeEnd: []byte(watchedEnd)}}})
	if _, err := nextEvents(stream); err != nil {
		return err
	}
	go func() {
		defer close(p.watched)
		for {
			events, err := nextEvents(stream)
			p.count(PlainWatches, err)
			if err != nil || slices.ContainsFunc(events, func(e *mvccpb.Event) bool { return string(e.Kv.Key) == lastKey }) {
				return
			}
		}
	}()
	return nil
}

func nextEvents(stream pb.Watch_WatchClient) ([]*mvccpb.Event, error) {
	response, err := stream.Recv()
	if response.GetCanceled() {
		return nil, fmt.Errorf("cancelled: %q, compacted at %d", response.CancelReason, response.CompactRevision)
	}
	return response.GetEvents(), err
}

func (p *plainClient) put(ctx context.Context) error {
	_, err := pb.NewKVClient(p.conn).Put(metadata.NewOutgoingContext(ctx, p.login), &pb.PutRequest{Key: []byte("plain")})
	return err
}

func (p *plainClient) get(ctx context.Context) error {
	request := &pb.RangeRequest{Key: []byte("plain")}
	_, err := pb.NewKVClient(p.conn).Range(metadata.NewOutgoingContext(ctx, p.login), request)
	return err
}
