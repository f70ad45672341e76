package telemetry

import (
	"context"
	"time"

	"github.com/rs/zerolog"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
)

const (
	// lastExportTimeout is how long StopTracing waits for the collector to accept the remaining spans.
	lastExportTimeout = 750 * time.Millisecond
	// exportLineInterval is the least time between two log lines about a failing collector.
	exportLineInterval = time.Minute
)

// Tracing configures where spans are sent, and which calls are traced.
type Tracing struct {
	// Address is the address of a collector that accepts OTLP over gRPC. If it is empty, tracing is off.
	Address string
	// ServiceName and InstanceID name this member in its spans. InstanceID may be empty.
	ServiceName, InstanceID string
	// SamplesPerMillion is the sampling rate for calls without a trace context. A call with a trace context is sampled as
	// its client has decided.
	SamplesPerMillion int
}

// tracer exports spans in batches, through OpenTelemetry's bounded queue. The queue drops spans when it is full, so no
// call ever waits for the collector. tracer sets none of OpenTelemetry's global variables, because a program that
// embeds a member may use them.
type tracer struct {
	trace.Tracer
	provider *sdktrace.TracerProvider
	abort    context.CancelFunc
}

// StartTracing turns tracing on if cfg has an address. Call it before the member serves calls. It does not wait for the
// collector. If it fails, it logs the error and leaves tracing off.
func (m *Recorder) StartTracing(cfg Tracing) {
	if cfg.Address == "" {
		return
	}
	log := m.log.With().Str("address", cfg.Address).Logger()
	otlp, err := otlptracegrpc.New(context.Background(), otlptracegrpc.WithEndpoint(cfg.Address),
		otlptracegrpc.WithInsecure())
	if err != nil {
		log.Warn().Err(err).Msg("tracing is off; check --distributed-tracing-address")
		return
	}
	m.tracer = newTracer(cfg, otlp, log)
	log.Info().Int("sampling-rate", cfg.SamplesPerMillion).Msg("distributed tracing enabled")
}

func newTracer(cfg Tracing, to sdktrace.SpanExporter, log zerolog.Logger) *tracer {
	member := []attribute.KeyValue{text("service.name", cfg.ServiceName)}
	if cfg.InstanceID != "" {
		member = append(member, text("service.instance.id", cfg.InstanceID))
	}
	lifetime, abort := context.WithCancel(context.Background())
	provider := sdktrace.NewTracerProvider(
		sdktrace.WithSampler(sdktrace.ParentBased(sdktrace.TraceIDRatioBased(float64(cfg.SamplesPerMillion)/1e6))),
		sdktrace.WithResource(resource.NewSchemaless(member...)),
		sdktrace.WithBatcher(&exporter{SpanExporter: to, lifetime: lifetime, log: log,
			lines: zerolog.BurstSampler{Burst: 1, Period: exportLineInterval}}))
	return &tracer{Tracer: provider.Tracer("troupe/gateway"), provider: provider, abort: abort}
}

// StopTracing exports the remaining spans. It waits for the collector for at most lastExportTimeout.
func (m *Recorder) StopTracing() {
	if m.tracer == nil {
		return
	}
	defer m.tracer.abort()
	ctx, cancel := context.WithTimeout(context.Background(), lastExportTimeout)
	defer cancel()
	if err := m.tracer.provider.Shutdown(ctx); err != nil {
		m.log.Warn().Err(err).Msg("the trace collector has not taken the last spans")
	}
}

// exporter wraps a SpanExporter. It cancels running exports when lifetime ends, and logs failed exports.
type exporter struct {
	sdktrace.SpanExporter
	lifetime context.Context
	log      zerolog.Logger
	lines    zerolog.BurstSampler
}

// ExportSpans logs a failure and always returns nil. OpenTelemetry would print an error to standard error, bypassing
// the server log.
func (e *exporter) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(e.lifetime, cancel)()
	err := e.SpanExporter.ExportSpans(ctx, spans)
	if err != nil && e.lifetime.Err() == nil && e.lines.Sample(zerolog.WarnLevel) {
		e.log.Warn().Err(err).Msg("spans were dropped; check the collector at --distributed-tracing-address")
	}
	return nil
}
