package gateway

import (
	"github.com/prometheus/client_golang/prometheus"

	"troupe/gateway/internal/admission"
	"troupe/gateway/internal/jsonapi"
)

func newJSONGateway(s *Server) (*jsonapi.Handler, error) {
	s.cfg.Registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "troupe_gateway_json_body_bytes",
		Help: "Bytes of large JSON bodies and of what they are decoded to."},
		func() float64 { return float64(s.admission.Used(admission.JSONBody)) }))
	return jsonapi.New(jsonapi.Config{Methods: s.api.Methods, Codec: s.codec, Admission: s.admission,
		OriginAllowed: s.access.SameOrigin, TrustsCookies: s.access.TrustsCookies, Lifetime: s.pageLife,
		MessageBytesMax: s.receivedBytesMax()})
}

// receivedBytesMax is the largest message that a client may send.
func (s *Server) receivedBytesMax() int { return s.cfg.RequestBytesMax + grpcOverheadBytes }
