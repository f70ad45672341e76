package gateway

import (
	"context"
	"net/http"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"

	"troupe/gateway/internal/admission"
	"troupe/gateway/internal/httpserver"
	"troupe/gateway/internal/jsonapi"
	"troupe/gateway/internal/rpcerr"
	"troupe/gateway/internal/wire"
)

func newJSONGateway(s *Server) (*jsonapi.Handler, error) {
	s.cfg.Registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "troupe_gateway_json_body_bytes",
		Help: "Bytes of large JSON bodies and of what they are decoded to."},
		func() float64 { return float64(s.admission.Used(admission.JSONBody)) }))
	return jsonapi.New(jsonapi.Config{Methods: s.api.Methods, Unmarshal: s.codec.Unmarshal, Admit: s.admitJSON,
		OriginAllowed: s.access.SameOrigin, TrustsCookies: s.access.TrustsCookies, Lifetime: s.pageLife,
		MessageBytesMax: s.receivedBytesMax(), WriteTimeout: s.http.Pace.Stream})
}

// receivedBytesMax is the largest message that a client may send.
func (s *Server) receivedBytesMax() int { return s.cfg.RequestBytesMax + grpcOverheadBytes }

func (s *Server) admitJSON(w http.ResponseWriter, r *http.Request) (jsonapi.Client, bool) {
	c := &jsonClient{server: s, w: w, conn: connectionOf(r.Context()),
		body: s.admission.Session(r.Context()).Reservation(admission.JSONBody)}
	return c, c.conn == nil || s.admission.AdmitConn(c.conn.Conn, &s.admission.Limits.JSON, false)
}

// jsonClient implements jsonapi.Client.
type jsonClient struct {
	server   *Server
	conn     *connection // may be nil
	w        http.ResponseWriter
	body     admission.Reservation
	response atomic.Pointer[admission.Reservation] // the one being written
}

func (c *jsonClient) ReserveBody(bytes int64) bool {
	if bytes == 0 {
		c.body.Release()
	}
	return c.body.Admit(bytes)
}

func (c *jsonClient) Streaming() { httpserver.Streaming(c.w) }

func (c *jsonClient) Wrote() { c.response.Load().Progress() }

func (c *jsonClient) CloseAfterResponse() {
	if c.conn != nil {
		c.conn.Spent.Store(true)
	}
}

// Marshal takes over the response's reservation, or makes one if it is large and has none.
func (c *jsonClient) Marshal(ctx context.Context, m any, refusable bool) (mem.BufferSlice, func(), error) {
	var held *admission.Reservation
	switch m := m.(type) {
	case *wire.Response:
		held, m.Reservation = m.Reservation, nil
	case *pb.LeaseLeasesResponse, *pb.MemberListResponse: // large reads that their handlers do not count
		refusable = true
	}
	data, err := c.server.codec.Marshal(m)
	if err != nil {
		held.Release()
		return nil, nil, status.Error(codes.Internal, err.Error())
	}
	if held == nil {
		credit := c.server.admission.Credit(ctx, admission.Response)
		if refusable {
			if err := credit.Reserve(ctx, data.Len()); err != nil {
				data.Free()
				return nil, nil, rpcerr.Status(err)
			}
		}
		held = credit.Take(data.Len())
	}
	c.response.Store(held)
	return data, held.Release, nil
}
