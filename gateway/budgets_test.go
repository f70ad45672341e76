package gateway

import (
	"context"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/actors"
	"troupe/gateway/internal/admission"
	"troupe/gateway/internal/wire"
	"troupe/proto"
)

func TestBudgets_ASecondRequestMessageLeaksNothing(t *testing.T) {
	large := make([]byte, 100<<10)
	nested := &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: &pb.TxnRequest{
		Success: slices.Repeat([]*pb.RequestOp{putOp([]byte("k"))}, 5000)}}}
	for method, request := range map[string]protobuf.Message{
		"/etcdserverpb.KV/Put":           &pb.PutRequest{Key: large},
		"/etcdserverpb.KV/Txn":           &pb.TxnRequest{Success: []*pb.RequestOp{nested}},
		"/etcdserverpb.KV/RangeStream":   &pb.RangeRequest{Key: large},
		"/v3electionpb.Election/Observe": &proto.LeaderRequest{Name: large},
	} {
		e := newReadyEdge(t, nil)
		stream, err := e.conn.NewStream(within(t), &grpc.StreamDesc{ClientStreams: true}, method)
		if err != nil {
			t.Fatal(err)
		}
		for range 2 {
			_ = stream.SendMsg(request) // the call may have ended
		}
		err = stream.RecvMsg(new(pb.PutResponse))
		unary := strings.HasSuffix(method, "Put") || strings.HasSuffix(method, "Txn") // these ignore it, as in etcd
		if refused := status.Code(err) == codes.Internal; refused == unary || len(e.room.proposed()) > 1 {
			t.Fatalf("%s: %v, %d proposals", method, err, len(e.room.proposed()))
		}
		eventually(t, "the call ends", func() bool {
			return e.admission.Limits.Requests.Open()+e.admission.Limits.Streams.Open() == 0
		})
		for _, u := range e.admission.Usage() {
			if u.Open != 0 && u.Name != "grpc_connection" && u.Name != "client_bytes" { // the connection is still open
				t.Errorf("%s leaves %d in %s", method, u.Open, u.Name)
			}
		}
	}
}

// withMemory gives the pool a capacity.
func withMemory(bytes int64) func(*Config) {
	return func(c *Config) { c.AnswerBytesMax, c.ClientBytesMax = bytes/2, bytes/2 }
}

// smallMemory has space for one response of 3 MiB, and not for two.
var smallMemory = withMemory(6 << 20)

// useClock runs the gateway actor by a clock.
func useClock(c *Config, clock actors.Clock) {
	c.Actors = actors.NewSystem(actors.Config{Clock: clock})
}

// resetStream is a call that its client cancels just as the response is queued. grpc-go never frees that response.
type resetStream struct {
	grpc.ServerStream
	ctx     context.Context
	cancel  context.CancelFunc
	codec   *wire.Codec
	request []byte
}

func (s resetStream) Context() context.Context { return s.ctx }

func (s resetStream) RecvMsg(m any) error {
	return s.codec.Unmarshal(mem.BufferSlice{mem.SliceBuffer(s.request)}, m)
}

func (s resetStream) SendMsg(any) error {
	s.cancel()
	return nil
}

func TestBudgets_AResponseLostToACancellationLeaksNothing(t *testing.T) {
	for method, key := range map[string]string{"/etcdserverpb.KV/Range": "k/1", "/v3electionpb.Election/Observe": "k"} {
		e := newReadyEdge(t, nil)
		e.room.set(func() {
			e.room.keys["k/1"] = &mvccpb.KeyValue{Key: []byte("k/1"), Value: make([]byte, 1<<20), ModRevision: 1}
		})
		request, err := protobuf.Marshal(&pb.RangeRequest{Key: []byte(key)}) // also a valid LeaderRequest
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(within(t))
		stream := resetStream{ctx: ctx, cancel: cancel, codec: e.codec, request: request}
		_ = e.api.Methods[method].Handler(nil, stream)
		if n := e.admission.Stats(); n.HighWater == 0 || n.ResponseBytes != 0 {
			t.Errorf("%s: %+v", method, n)
		}
	}
}

func putOp(key []byte) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key}}}
}

// invoke calls a handler with the caller's own context, and discards the response.
func (e *edge) invoke(ctx context.Context, method string, in protobuf.Message) error {
	request, err := protobuf.Marshal(in)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	return e.api.Methods[method].Handler(nil, resetStream{ctx: ctx, cancel: cancel, codec: e.codec, request: request})
}

// connectionsFor leaves descriptors for so many connections, and for two more on each port.
func connectionsFor(n int64) func(*Server) {
	return func(s *Server) { s.admission.Limits.Connections, s.admission.Limits.PortReserve = n, 2 }
}

// leaveMemory takes all but so many bytes of the pool, as another client. The reserve stays free.
func leaveMemory(t *testing.T, e *edge, left int64) (release func()) {
	t.Helper()
	reserver := e.admission.Reserver(t.Context(), admission.Watch) // which a stop does not wait for
	return reserver.Take(int(e.admission.Capacity() - gateShown(e, "client_bytes") - left)).Release
}

// littleMemory is a rest of the default pool that admits connections and small calls, but no request of 200 KiB.
const littleMemory = 16 << 20

// takeAllMemory fills the pool, and then the reserve with the calls of other clients.
func takeAllMemory(e *edge) {
	reserver := e.admission.Reserver(context.Background(), admission.Watch)
	reserver.Take(int(e.admission.Capacity()))
	for full := false; !full; {
		s := e.admission.Open(nil)
		for s.Charge(&e.admission.Limits.Operators) == nil {
		}
		full = s.Calls() == 0
	}
}

// manyCalls is more than one connection may take from the reserve.
const manyCalls = 32
