package gateway

import (
	"context"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"

	"troupe/gateway/internal/jsonapi"
)

const (
	// jsonConnectionsMax bounds the connections that use the JSON gateway. A watch needs its own, which costs about 75 KiB.
	jsonConnectionsMax = 8 << 10
	// jsonDescriptorShare is the part of the file descriptors that they may have.
	jsonDescriptorShare = 4
)

func newJSONGateway(s *Server) (*jsonapi.Handler, error) {
	s.cfg.Registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "troupe_gateway_json_body_bytes",
		Help: "Bytes of large JSON bodies and of what they are decoded to."},
		func() float64 { return float64(s.jsonBodyBytes.Load()) }))
	return jsonapi.New(jsonapi.Config{Methods: s.methods, Codec: jsonCodec{s.wire, s}, Admit: s.admitJSON,
		OriginAllowed: s.access.SameOrigin, TrustsCookies: s.access.TrustsCookies, Lifetime: s.pageLife,
		MessageBytesMax: s.receivedBytesMax(), WriteTimeout: streamWriteMax})
}

// receivedBytesMax is the largest message that a client may send.
func (s *Server) receivedBytesMax() int { return s.cfg.RequestBytesMax + grpcOverheadBytes }

func (s *Server) admitJSON(w http.ResponseWriter, r *http.Request) (jsonapi.Client, bool) {
	c := &jsonClient{server: s, conn: connectionOf(r.Context())}
	c.paced, _ = w.(*pacedWriter)
	return c, c.conn == nil || s.admitConn(c.conn.Conn, &s.gates.json, false)
}

// jsonClient implements jsonapi.Client.
type jsonClient struct {
	server   *Server
	conn     *connection  // may be nil
	paced    *pacedWriter // may be nil
	reserved int64
}

func (c *jsonClient) ReserveBody(bytes int64) bool {
	s, more := c.server, bytes-c.reserved
	if s.jsonBodyBytes.Add(more) > s.json.BodyBytesMax && more > 0 {
		s.jsonBodyBytes.Add(-more)
		return false
	}
	c.reserved = bytes
	return true
}

func (c *jsonClient) Streaming() {
	if c.paced != nil {
		c.paced.streams.Store(true)
	}
}

func (c *jsonClient) Wrote(bytes int) {
	if c.conn != nil {
		c.conn.taken.Add(int64(bytes))
	}
}

func (c *jsonClient) CloseAfterResponse() {
	if c.conn != nil {
		c.conn.spent.Store(true)
	}
}

// jsonCodec implements jsonapi.Codec.
type jsonCodec struct {
	*codec
	server *Server
}

// MarshalReserved takes over the response's reservation, or makes one if it is large and has none.
func (c jsonCodec) MarshalReserved(ctx context.Context, m any, refusable bool) (mem.BufferSlice, func(), error) {
	var held *claim
	switch m := m.(type) {
	case *answer:
		held, m.entered = m.entered, nil
	case *pb.LeaseLeasesResponse, *pb.MemberListResponse: // large reads that their handlers do not count
		refusable = true
	}
	data, err := c.Marshal(m)
	if err != nil {
		held.drop()
		return nil, nil, status.Error(codes.Internal, err.Error())
	}
	if n := int64(data.Len()); held == nil && n >= answerBytesCounted {
		n *= jsonapi.ResponseWeight
		if !refusable {
			c.server.answers.enterNow(n)
		} else if err := c.server.answers.enter(ctx, n); err != nil {
			data.Free()
			return nil, nil, wireError(err)
		}
		held = newClaim(ctx, c.server.answers, n)
	}
	return data, held.drop, nil
}

// answerWeight is what each byte of a large response counts for in the budget.
func answerWeight(ctx context.Context) int64 {
	if jsonapi.IsCall(ctx) {
		return jsonapi.ResponseWeight
	}
	return 1
}
