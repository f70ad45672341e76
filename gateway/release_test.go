package gateway

import (
	"context"
	"errors"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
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
	ctx := asClientv3(clientv3.WithRequireLeader(within(t)))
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

func TestRelease_EndsTheKeepAliveOfJSONClientsOnAFullDisk(t *testing.T) {
	for alpn, want := range map[string]string{"http/1.1": "HTTP/1.1 503", "h2": "HTTP/2.0 503"} {
		e := newDegradedEdge(t, serving.Readiness{Behind: true}, true)
		e.room.set(func() { e.room.status.LogFull = true })
		p := serveTLS(t, e.ServeClients, false)
		client := p.http(t, alpn)
		for _, open := range []int{1, 0} {
			wantFetched(t, client, "https://"+p.addr+"/v3/kv/put", `{"key":"aw=="}`, want)
			eventually(t, "only the second refusal closes "+alpn, func() bool { return e.conns.Len() == open })
		}
	}
}

// asClientv3 marks a call as that client does.
func asClientv3(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, "client-api-version", "3.7")
}

func TestRelease_CountsOnlyClientv3sWritesInThisOutage(t *testing.T) {
	lost := serving.Readiness{QuorumLost: true}
	e := newDegradedEdge(t, lost, true)
	kv, needsLeader := pb.NewKVClient(e.conn), clientv3.WithRequireLeader(within(t))
	for range 3 {
		refusedPut(t, e.conn)
		_, err := kv.Put(needsLeader, &pb.PutRequest{Key: []byte("k")})
		wantCode(t, err, codes.Unavailable)
		_, err = kv.Range(asClientv3(needsLeader), &pb.RangeRequest{Key: []byte("k")})
		wantCode(t, err, codes.Unavailable)
		e.state.Publish(serving.Readiness{})
		e.state.Publish(lost)
	}
	if open := e.conns.List(); len(open) != 1 || open[0].ID != 1 || open[0].Released() {
		t.Error("the client was asked to reconnect")
	}
}

func TestRedirect_EndsOnlyTheStreamsOfClientv3(t *testing.T) {
	for _, trouble := range []serving.Readiness{{Behind: true}, {QuorumLost: true, LeaderLost: true}} {
		e := newDegradedEdge(t, serving.Readiness{}, true)
		open := func(ctx context.Context) (pb.Lease_LeaseKeepAliveClient, pb.Watch_WatchClient) {
			renewals, errRenewals := pb.NewLeaseClient(e.conn).LeaseKeepAlive(ctx)
			watch, errWatch := pb.NewWatchClient(e.conn).Watch(ctx)
			wantCode(t, errors.Join(errRenewals, errWatch), codes.OK)
			_ = renewals.Send(&pb.LeaseKeepAliveRequest{ID: 1}) // Recv has the error
			_, err := renewals.Recv()
			wantCode(t, err, codes.OK)
			return renewals, watch
		}
		needsLeader := clientv3.WithRequireLeader(within(t))
		kept, _ := open(needsLeader)
		renewals, watch := open(asClientv3(needsLeader))
		eventually(t, "both watch streams are open", func() bool { return e.conns.list()[0].Streams() == 4 })
		e.state.Publish(trouble)
		eventually(t, "two streams end", func() bool {
			if trouble.QuorumLost {
				e.state.Shed()
			}
			return e.conns.list()[0].Streams() <= 2
		})
		wantCode(t, renewals.RecvMsg(new(pb.LeaseKeepAliveResponse)), codes.Unavailable)
		wantCode(t, watch.RecvMsg(new(pb.WatchResponse)), codes.Unavailable)
		_ = kept.Send(&pb.LeaseKeepAliveRequest{ID: 1})
		wantCode(t, kept.RecvMsg(new(pb.LeaseKeepAliveResponse)), codes.OK)
		_, err := pb.NewKVClient(e.conn).Put(needsLeader, &pb.PutRequest{Key: []byte("k")})
		if watches := e.admission.Limits.Streams.Open(); err != nil || watches != 1 {
			t.Errorf("%+v: the other client has %d watch streams, and its put got %v", trouble, watches, err)
		}
	}
}
