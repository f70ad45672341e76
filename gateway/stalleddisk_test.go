package gateway

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/status"

	"troupe/gateway/serving"
	"troupe/proto"
	"troupe/raftactor"
)

func TestRedirect_RefusesAWriteToAStalledDiskSoThatClientv3RepeatsIt(t *testing.T) {
	const repeatable = "there is no connection available"
	for _, elsewhere := range []bool{true, false} {
		e := newDegradedEdge(t, serving.Readiness{}, elsewhere)
		e.room.mu.Lock()
		e.room.proposeFn = func(*pb.InternalRaftRequest) (*proto.Result, error) { return nil, raftactor.ErrDiskStalled }
		e.room.mu.Unlock()
		_, err := pb.NewKVClient(e.conn).Put(asClientv3(within(t)), &pb.PutRequest{Key: []byte("k")})
		if err == nil || (status.Convert(err).Message() == repeatable) != elsewhere {
			t.Errorf("another member may serve: %t; the put got %v", elsewhere, err)
		}
	}
}
