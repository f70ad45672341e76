package telemetry

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	otelcodes "go.opentelemetry.io/otel/codes"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"google.golang.org/grpc/metadata"
)

type exportFunc func(context.Context, []sdktrace.ReadOnlySpan) error

func (f exportFunc) ExportSpans(ctx context.Context, s []sdktrace.ReadOnlySpan) error {
	return f(ctx, s)
}

func (exportFunc) Shutdown(context.Context) error { return nil }

func spansOf(t *testing.T, rate int, calls func(*Recorder)) (spans []sdktrace.ReadOnlySpan) {
	synctest.Test(t, func(*testing.T) {
		collect := exportFunc(func(_ context.Context, batch []sdktrace.ReadOnlySpan) error {
			spans = append(spans, batch...)
			return nil
		})
		m := &Recorder{tracer: newTracer(Tracing{SamplesPerMillion: rate}, collect, zerolog.Nop())}
		calls(m)
		m.StopTracing()
	})
	return spans
}

func TestTrace_FollowsTheCallersSampling(t *testing.T) {
	const parent = "00-11111111111111111111111111111111-2222222222222222-"
	for _, c := range []struct {
		header      string
		rate, spans int
	}{{parent + "01", 0, 1}, {parent + "00", 1e6, 0}, {"", 0, 0}, {"", 1e6, 1}, {"garbage", 1e6, 1}} {
		ctx := metadata.NewIncomingContext(t.Context(), metadata.Pairs("traceparent", c.header))
		spans := spansOf(t, c.rate, func(m *Recorder) { m.Trace(CallOf(ctx), "/KV/Put", &pb.PutRequest{}, Outcome{}) })
		if len(spans) != c.spans {
			t.Errorf("%+v: %d spans", c, len(spans))
		}
	}
}

func TestTrace_DescribesTheCallInBoundedText(t *testing.T) {
	span := spansOf(t, 1e6, func(m *Recorder) {
		c := CallOf(t.Context())
		c.User = "\xff" + strings.Repeat("u", 1<<20)
		time.Sleep(2 * time.Second)
		c.WaitedAt("store", c.EndPhase(PhaseApplyWait))
		m.Trace(c, "/KV/Put", &pb.PutRequest{Key: []byte("k"), Value: []byte("v")}, Outcome{Err: rpctypes.ErrGRPCTimeout})
	})[0]
	if took := span.EndTime().Sub(span.StartTime()); took != 2*time.Second || span.Status().Code != otelcodes.Error {
		t.Errorf("it took %v, with the status %v", took, span.Status())
	}
	got := map[string]string{}
	for _, a := range span.Attributes() {
		got[string(a.Key)] = fmt.Sprint(a.Value.AsInterface())
	}
	for name, want := range map[string]string{
		"rpc.method": "KV/Put", "rpc.response.status_code": "UNAVAILABLE", "troupe.request": `key:"k" value_size:1`,
		"troupe.waited_at": "store", "troupe.phase.apply_wait_seconds": "2",
		"user.name": "?" + strings.Repeat("u", spanTextBytesMax-1),
	} {
		if got[name] != want {
			t.Errorf("%s is %.600q, want %q", name, got[name], want)
		}
	}
}

func TestTrace_AStalledCollectorDelaysOnlyTheStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stalled := exportFunc(func(ctx context.Context, _ []sdktrace.ReadOnlySpan) error {
			<-ctx.Done()
			return ctx.Err()
		})
		began := time.Now()
		m := &Recorder{tracer: newTracer(Tracing{SamplesPerMillion: 1e6}, stalled, zerolog.Nop())}
		for range 10 * sdktrace.DefaultMaxQueueSize {
			m.TraceStatus(t.Context(), "/Watch/Watch", 0, nil)
		}
		if took := time.Since(began); took > 0 {
			t.Errorf("the calls waited for %v", took)
		}
		m.StopTracing()
		if took := time.Since(began); took > time.Second {
			t.Errorf("the stop took %v", took)
		}
	})
}

func TestTrace_AllocatesNothingWhenOff(t *testing.T) {
	m := new(Recorder)
	m.StartTracing(Tracing{})
	c := CallOf(t.Context())
	request := &pb.PutRequest{}
	if n := testing.AllocsPerRun(100, func() {
		m.Trace(c, "/KV/Put", request, Outcome{})
		m.TraceStatus(c, "/Watch/Watch", 0, nil)
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
