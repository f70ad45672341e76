package cli

import (
	"net"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

// uncompactedEtcd is an older etcd that has never compacted. Its compacted revision is -1, and it refuses only a watch
// from before that. One from -1 makes other watchers miss events.
type uncompactedEtcd struct {
	pb.UnimplementedWatchServer
	t *testing.T
}

func (s uncompactedEtcd) Watch(stream pb.Watch_WatchServer) error {
	request, err := stream.Recv()
	if err != nil {
		return err
	}
	if from := request.GetCreateRequest().GetStartRevision(); from >= -1 {
		s.t.Errorf("etcd would accept the watch from revision %d", from)
	}
	return stream.Send(&pb.WatchResponse{Header: &pb.ResponseHeader{ClusterId: 7}, Created: true, Canceled: true})
}

func TestWatchHeader_LeavesNoWatchOnAnOlderEtcd(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	pb.RegisterWatchServer(server, uncompactedEtcd{t: t})
	go func() { _ = server.Serve(listener) }()
	defer server.Stop()
	conn, err := grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if header, err := watchHeader(t.Context(), conn); err != nil || header.GetClusterId() != 7 {
		t.Errorf("got %v, %v", header, err)
	}
}
