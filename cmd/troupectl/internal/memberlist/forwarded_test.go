package memberlist

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"troupe/cmd/troupectl/internal/cli"
)

// soleMember leads a cluster of one. Its first client URL accepts connections and stays silent.
type soleMember struct {
	pb.UnimplementedClusterServer
	pb.UnimplementedMaintenanceServer
	url  string
	list *pb.MemberListResponse
}

func (s *soleMember) MemberList(context.Context, *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	return s.list, nil
}

func (s *soleMember) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	return &pb.StatusResponse{Header: s.list.Header, Leader: 1}, nil
}

func listen(t *testing.T) net.Listener {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	return listener
}

func startSoleMember(t *testing.T) *soleMember {
	listener := listen(t)
	s := &soleMember{url: "http://" + listener.Addr().String()}
	s.list = &pb.MemberListResponse{
		Header:  &pb.ResponseHeader{ClusterId: 1, MemberId: 1},
		Members: []*pb.Member{{ID: 1, ClientURLs: []string{"http://" + listen(t).Addr().String(), s.url}}},
	}
	server := grpc.NewServer()
	pb.RegisterClusterServer(server, s)
	pb.RegisterMaintenanceServer(server, s)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	return s
}

func envWith(t *testing.T, flags ...string) *cli.Env {
	root := &cobra.Command{}
	e := cli.New(root)
	if err := root.ParseFlags(append(flags, "--dial-timeout=1m")); err != nil {
		t.Fatal(err)
	}
	return e
}

func TestForwarded_PrefersAGivenSecondClientURL(t *testing.T) {
	s := startSoleMember(t)
	e := envWith(t, "--endpoints="+s.url, "--command-timeout=1m")
	if got := Forwarded(t.Context(), e, s.list.Members); got[1] != s.url {
		t.Errorf("got %v, want %s", got, s.url)
	}
}

func TestLeader_DoesNotWaitOutASilentEndpoint(t *testing.T) {
	s := startSoleMember(t)
	client, err := clientv3.NewFromURL(s.url)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	e := envWith(t, "--endpoints="+listen(t).Addr().String(), "--command-timeout=2s")
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second) // gRPC gives a connection up after 20 s
	defer cancel()
	if leader, err := Leader(ctx, e, client); err != nil || leader.ID != "1" || ctx.Err() != nil {
		t.Errorf("got %+v and %v; the caller's context: %v", leader, err, ctx.Err())
	}
}
