package api

import (
	"context"
	"time"

	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"troupe/gateway/internal/rpcerr"
	"troupe/gateway/internal/telemetry"
)

// countedHealth adds call metrics to grpc-go's health service. That service also responds while the member starts or
// drains.
type countedHealth struct {
	healthpb.HealthServer
	recorder           *telemetry.Recorder
	check, list, watch *telemetry.Method
}

func (s *Server) health() *countedHealth {
	const name = "grpc.health.v1.Health"
	r := s.cfg.Recorder
	return &countedHealth{HealthServer: s.cfg.State.Health, recorder: r, check: r.Method(telemetry.Unary, name, "Check"),
		list: r.Method(telemetry.Unary, name, "List"), watch: r.Method(telemetry.ServerStream, name, "Watch")}
}

// Check implements the health service.
func (h *countedHealth) Check(ctx context.Context, in *healthpb.HealthCheckRequest) (
	out *healthpb.HealthCheckResponse, err error) {
	err = h.count(ctx, h.check, func() error { out, err = h.HealthServer.Check(ctx, in); return err })
	return out, err
}

// List implements the health service.
func (h *countedHealth) List(ctx context.Context, in *healthpb.HealthListRequest) (
	out *healthpb.HealthListResponse, err error) {
	err = h.count(ctx, h.list, func() error { out, err = h.HealthServer.List(ctx, in); return err })
	return out, err
}

// Watch implements the health service.
func (h *countedHealth) Watch(in *healthpb.HealthCheckRequest, stream healthpb.Health_WatchServer) error {
	return h.count(stream.Context(), h.watch, func() error {
		return h.HealthServer.Watch(in, countedHealthStream{stream, h.watch})
	})
}

func (h *countedHealth) count(ctx context.Context, m *telemetry.Method, handle func() error) (err error) {
	defer func(began time.Time) { m.Finished(err, time.Since(began)) }(time.Now())
	m.Started.Inc()
	m.Received.Inc()
	kind := "stream"
	if m != h.watch {
		kind = "unary"
		m.Sent.Inc()
	}
	if err := h.recorder.CountClient(ctx, kind); err != nil {
		return rpcerr.Status(err)
	}
	return handle()
}

// countedHealthStream counts what is sent on a stream of the health service.
type countedHealthStream struct {
	grpc.ServerStreamingServer[healthpb.HealthCheckResponse]
	method *telemetry.Method
}

// Send implements grpc.ServerStreamingServer.
func (s countedHealthStream) Send(m *healthpb.HealthCheckResponse) error {
	s.method.Sent.Inc()
	return s.ServerStreamingServer.Send(m)
}
