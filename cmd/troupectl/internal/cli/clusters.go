package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

// These divisors limit how long the comparison of the endpoints' cluster IDs waits for a slow endpoint. After the first
// endpoint has responded, the others get --dial-timeout divided by the divisor. With the default timeout, an
// unresponsive endpoint therefore delays a write by 50 ms. Skipping so slow an endpoint is a small risk: the real
// request goes to the first connection that is ready, so that endpoint is unlikely to receive it.
const (
	writeGraceDivisor = 40
	adminGraceDivisor = 4
)

// ErrSeveralClusters means that the endpoints report different cluster IDs.
var ErrSeveralClusters = errors.New("the endpoints belong to different clusters")

// CompareClusters returns ErrSeveralClusters if the headers contain more than one cluster ID. The error lists each
// cluster's endpoints, and gives advice. headers[i] is from endpoints[i], and is nil if that endpoint did not respond.
func CompareClusters(endpoints []string, headers []*pb.ResponseHeader) error {
	var clusters []uint64
	members := map[uint64][]string{}
	for i, h := range headers {
		if h == nil {
			continue
		}
		if !slices.Contains(clusters, h.ClusterId) {
			clusters = append(clusters, h.ClusterId)
		}
		members[h.ClusterId] = append(members[h.ClusterId], fmt.Sprintf("%s (member %x)", Text(endpoints[i]), h.MemberId))
	}
	if len(clusters) < 2 {
		return nil
	}
	var list strings.Builder
	for _, id := range clusters {
		fmt.Fprintf(&list, "\n  cluster %x: %s", id, strings.Join(members[id], ", "))
	}
	return fmt.Errorf("%w%s\n  Each request reaches only one of them. Give troupectl and all clients the endpoints of "+
		"one cluster.\n  If a member was restored or started with other cluster flags by mistake, run\n"+
		"  \"troupectl doctor --endpoints URLS\" with only those of the cluster to keep: it shows how to bring it back",
		ErrSeveralClusters, &list)
}

// OneCluster fails with ErrSeveralClusters if the endpoints that respond promptly belong to different clusters.
func (e *Env) OneCluster(ctx context.Context) error {
	return e.oneCluster(ctx, e.dialTimeout/adminGraceDivisor)
}

// Admin is like Client, but fails if the endpoints that respond promptly (see adminGraceDivisor) belong to different
// clusters. Use it for a change to the cluster itself, such as to its members or users, which must not reach the wrong
// cluster.
func (e *Env) Admin(ctx context.Context) (*clientv3.Client, error) {
	return e.checkedClient(ctx, e.dialTimeout/adminGraceDivisor)
}

// Writer is like Admin, but waits less for slow endpoints. Use it to write or export keys, where the check must add
// little delay.
func (e *Env) Writer(ctx context.Context) (*clientv3.Client, error) {
	return e.checkedClient(ctx, e.dialTimeout/writeGraceDivisor)
}

// checkedClient calls Client, and concurrently checks that the endpoints belong to one cluster. After the first
// endpoint has responded to that check, the others have the time grace to respond.
func (e *Env) checkedClient(ctx context.Context, grace time.Duration) (*clientv3.Client, error) {
	comparing, cancel := context.WithCancel(ctx)
	defer cancel()
	compared := make(chan error, 1)
	go func() { compared <- e.oneCluster(comparing, grace) }()
	client, err := e.Client(ctx)
	if err != nil {
		return nil, err
	}
	if err := <-compared; err != nil {
		_ = client.Close()
		return nil, err
	}
	return client, nil
}

func (e *Env) oneCluster(ctx context.Context, grace time.Duration) error {
	if len(e.endpoints) < 2 {
		return nil
	}
	if err := e.AskPassword(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ExpectDenial(ctx), e.dialTimeout)
	defer cancel()
	header := statusHeader
	if e.user != "" {
		header = watchHeader
	}
	headers := make([]*pb.ResponseHeader, len(e.endpoints))
	Each(e.endpoints, func(i int, endpoint string) {
		client, err := e.unconnected(ctx, endpoint)
		if err != nil {
			return
		}
		defer client.Close()
		// A rejection also starts the grace period, because every endpoint may reject an anonymous user.
		if headers[i], err = header(ctx, client.ActiveConnection()); !Unavailable(err) {
			time.AfterFunc(grace, cancel)
		}
	})
	return CompareClusters(e.endpoints, headers)
}

// unconnected returns a client that does not log in. Unlike open, it does not wait for a connection.
func (e *Env) unconnected(ctx context.Context, endpoint string) (*clientv3.Client, error) {
	config, err := e.configure(ctx, clientv3.Config{Endpoints: []string{endpoint}, Context: ctx, MaxUnaryRetries: 1})
	if err != nil {
		return nil, err
	}
	config.Username, config.Password = "", ""
	return clientv3.New(config)
}

func statusHeader(ctx context.Context, conn *grpc.ClientConn) (*pb.ResponseHeader, error) {
	response, err := pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
	return response.GetHeader(), err
}

// watchHeader gets a response header from a member without logging in, because a login would cost each member a
// password check. It requests a watch from a negative revision. The member rejects the watch, but includes its cluster
// ID in the response. etcd's grpc-proxy includes no cluster ID, so the header is then nil.
func watchHeader(ctx context.Context, conn *grpc.ClientConn) (*pb.ResponseHeader, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := pb.NewWatchClient(conn).Watch(ctx)
	if err != nil {
		return nil, err
	}
	// Use -2, because an older etcd that has never compacted accepts -1, which makes its other watchers miss events.
	create := &pb.WatchCreateRequest{Key: []byte{0}, StartRevision: -2}
	// If Send fails, Recv returns the error.
	_ = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})
	response, err := stream.Recv()
	if response.GetHeader().GetClusterId() == 0 {
		return nil, err
	}
	return response.GetHeader(), nil
}
