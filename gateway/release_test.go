package gateway

import (
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"

	"troupe/gateway/serving"
)

// newDegradedEdge returns a member that releases a connection at its second refusal.
func newDegradedEdge(t *testing.T, r serving.Readiness, othersMayHaveQuorum bool) *edge {
	e := newEdge(t, func(c *Config) {
		c.Serving = serving.New(serving.Config{Raft: c.Raft, RequestTimeout: time.Hour,
			OthersMayHaveQuorum: func() bool { return othersMayHaveQuorum }})
	})
	if r.QuorumLost {
		e.room.set(func() { e.room.status.Leader = 0 })
	}
	r.Ready = true
	e.state.Publish(r)
	return e
}

// refusedPut returns the local address of the connection on which a put was refused.
func refusedPut(t *testing.T, client *grpc.ClientConn) string {
	t.Helper()
	var p peer.Peer
	ctx := clientv3.WithRequireLeader(within(t))
	_, err := pb.NewKVClient(client).Put(ctx, &pb.PutRequest{Key: []byte("k")}, grpc.Peer(&p))
	if err == nil || p.LocalAddr == nil {
		t.Fatalf("the put was not refused by the member: %v", err)
	}
	return p.LocalAddr.String()
}

func readStale(t *testing.T, client *grpc.ClientConn) {
	t.Helper()
	_, err := pb.NewKVClient(client).Range(within(t), &pb.RangeRequest{Key: []byte("k"), Serializable: true})
	if err != nil {
		t.Fatal(err)
	}
}

func TestRelease_ARefusedClientReconnectsAndItsCallsGoOn(t *testing.T) {
	for _, r := range []serving.Readiness{{Behind: true}, {QuorumLost: true}} {
		e := newDegradedEdge(t, r, true)
		for _, client := range []*grpc.ClientConn{e.conn, serveTLS(t, e.ServeClients, false).grpc(t, "h2")} {
			running, err := client.NewStream(within(t), &grpc.StreamDesc{}, "/etcdserverpb.KV/Range")
			if err != nil {
				t.Fatal(err)
			}
			first := refusedPut(t, client)
			eventually(t, "a new connection", func() bool {
				if r.Behind {
					readStale(t, client) // does not keep it: the others are known to serve
				}
				return refusedPut(t, client) != first
			})
			_ = running.SendMsg(&pb.RangeRequest{Key: []byte("k"), Serializable: true}) // RecvMsg has the error
			wantStatus(t, running.RecvMsg(new(pb.RangeResponse)), codes.OK, "")
			readStale(t, client)
		}
	}
}

func TestRelease_KeepsAClientThatMayHaveNowhereToGo(t *testing.T) {
	for _, othersMayHaveQuorum := range []bool{false, true} {
		e := newDegradedEdge(t, serving.Readiness{QuorumLost: true}, othersMayHaveQuorum)
		first := refusedPut(t, e.conn)
		for range 10 {
			if othersMayHaveQuorum {
				readStale(t, e.conn)
			}
			if refusedPut(t, e.conn) != first {
				t.Fatalf("released, and the others may have a quorum: %t", othersMayHaveQuorum)
			}
		}
	}
}

func TestRelease_EndsTheKeepAliveOfJSONClients(t *testing.T) {
	for alpn, want := range map[string]string{"http/1.1": "HTTP/1.1 503", "h2": "HTTP/2.0 503"} {
		e := newDegradedEdge(t, serving.Readiness{Behind: true}, true)
		p := serveTLS(t, e.ServeClients, false)
		client := p.http(t, alpn)
		for _, open := range []int{1, 0} {
			wantFetched(t, client, "https://"+p.addr+"/v3/kv/put", `{"key":"aw=="}`, want)
			eventually(t, "only the second refusal closes "+alpn, func() bool { return e.conns.Len() == open })
		}
	}
}
