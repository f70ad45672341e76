//go:build slow

package tracing

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/propagation"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	collectorpb "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"troupe/integration/harness"
)

const (
	waitTimeout = time.Minute
	sampleAll   = "--distributed-tracing-sampling-rate=1000000"
)

func TestMain(m *testing.M) { harness.Main(m) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// collector is an OTLP receiver. It adds the attributes of each span's sender to the span's own.
type collector struct {
	collectorpb.UnimplementedTraceServiceServer
	address string
	mu      sync.Mutex
	spans   []*tracepb.Span
}

func listen(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", harness.FreeAddress(t))
	must(t, err)
	t.Cleanup(func() { l.Close() })
	return l
}

func startCollector(t *testing.T) *collector {
	l := listen(t)
	c := &collector{address: l.Addr().String()}
	server := grpc.NewServer()
	collectorpb.RegisterTraceServiceServer(server, c)
	go func() { _ = server.Serve(l) }()
	t.Cleanup(server.Stop)
	return c
}

func (c *collector) Export(_ context.Context, r *collectorpb.ExportTraceServiceRequest) (
	*collectorpb.ExportTraceServiceResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, sender := range r.ResourceSpans {
		for _, scope := range sender.ScopeSpans {
			for _, span := range scope.Spans {
				span.Attributes = append(span.Attributes, sender.Resource.Attributes...)
				c.spans = append(c.spans, span)
			}
		}
	}
	return &collectorpb.ExportTraceServiceResponse{}, nil
}

// take waits for a span, and removes it.
func (c *collector) take(t *testing.T, name string) (found *tracepb.Span) {
	t.Helper()
	harness.Eventually(t, waitTimeout, "the span "+name, func() error {
		c.mu.Lock()
		defer c.mu.Unlock()
		for i, span := range c.spans {
			if span.GetName() == name {
				found = span
				c.spans[i] = nil
				return nil
			}
		}
		return errors.New("it has not arrived")
	})
	return found
}

func valueOf(span *tracepb.Span, name string) *commonpb.AnyValue {
	for _, a := range span.Attributes {
		if a.Key == name {
			return a.Value
		}
	}
	return nil
}

func tracedTo(address string, args ...string) harness.Options {
	return harness.Options{
		Args: append(args, "--enable-distributed-tracing", "--distributed-tracing-address="+address, "--bcrypt-cost=4"),
		Env:  []string{"OTEL_BSP_SCHEDULE_DELAY=20"},
	}
}

// tracedPut makes a put within a client's span, and returns the member's span, which must be below that.
func tracedPut(t *testing.T, c *collector, s *harness.Server) *tracepb.Span {
	exporter, err := otlptracegrpc.New(t.Context(), otlptracegrpc.WithEndpoint(c.address), otlptracegrpc.WithInsecure())
	must(t, err)
	provider := sdktrace.NewTracerProvider(sdktrace.WithSyncer(exporter))
	ctx, span := provider.Tracer("client").Start(harness.Context(t, waitTimeout), "save")
	headers := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, headers)
	_, err = s.Client(t).Put(metadata.NewOutgoingContext(ctx, metadata.New(headers)), "k", "v")
	span.End()
	must(t, errors.Join(err, provider.Shutdown(ctx)))

	parent := c.take(t, "save")
	child := c.take(t, "etcdserverpb.KV/Put")
	if !bytes.Equal(child.TraceId, parent.TraceId) || !bytes.Equal(child.ParentSpanId, parent.SpanId) ||
		child.Kind != tracepb.Span_SPAN_KIND_SERVER {
		t.Fatalf("%v\nis not below %v", child, parent)
	}
	return child
}

func TestSpan_IsBelowTheClients(t *testing.T) { checkSpan(t, harness.Troupe) }

func checkSpan(t *testing.T, kind harness.Kind) {
	t.Parallel()
	c := startCollector(t)
	o := tracedTo(c.address, "--distributed-tracing-instance-id=m1")
	o.Kind = kind
	s := harness.Start(t, o)
	harness.Serves(t, s) // these calls are not sampled
	span := tracedPut(t, c, s)
	expectMember(t, span, s)
	for name, want := range map[string]string{
		"service.name": "etcd", "service.instance.id": "m1",
		"rpc.system.name": "grpc", "rpc.method": "etcdserverpb.KV/Put", "rpc.response.status_code": "OK",
	} {
		if got := valueOf(span, name).GetStringValue(); got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
}

func expectMember(t *testing.T, span *tracepb.Span, s *harness.Server) {
	t.Helper()
	address := valueOf(span, "server.address").GetStringValue()
	port := valueOf(span, "server.port").GetIntValue()
	if fmt.Sprint(address, ":", port) != s.Endpoint() {
		t.Errorf("the span names %q and port %d, want %s", address, port, s.Endpoint())
	}
}

func TestSpan_NamesTheWALOfASlowDisk(t *testing.T) {
	harness.Slow(t)
	harness.RequireSlowDisk(t)
	t.Parallel()
	c := startCollector(t)
	o := tracedTo(c.address)
	o.SlowDisk = true
	s := harness.Start(t, o)
	s.SetSyncDelay(200 * time.Millisecond)
	harness.Eventually(t, waitTimeout, "a put that waits mostly for the disk", func() error {
		span := tracedPut(t, c, s)
		t.Log(span)
		if at := valueOf(span, "troupe.waited_at").GetStringValue(); at != "raft/wal" {
			return fmt.Errorf("it waited at %q", at)
		}
		return nil
	})
}

func TestSpans_CoverEachKindOfCallWithoutSecrets(t *testing.T) {
	t.Parallel()
	c := startCollector(t)
	s := harness.Start(t, tracedTo(c.address, sampleAll))
	client := s.Client(t)
	ctx := harness.Context(t, waitTimeout)
	_, err := client.Txn(ctx).If(clientv3.Compare(clientv3.Value("k"), "=", "secret")).
		Else(clientv3.OpPut("k", "secret")).Commit()
	must(t, err)
	_, err = client.UserAdd(ctx, "ann", "secret")
	must(t, err)
	_, _ = client.Authenticate(ctx, "ann", "secret") // it is refused
	<-client.Watch(ctx, "k", clientv3.WithRev(1))
	client.Close()
	_, err = pb.NewKVClient(s.Conn(t)).RangeStream(ctx, &pb.RangeRequest{Key: []byte("k")})
	must(t, err)
	response, err := http.Post(s.URL+"/v3/kv/put", "application/json",
		strings.NewReader(`{"key": "aw==", "value": "c2VjcmV0"}`))
	must(t, err)
	response.Body.Close()

	for name, request := range map[string]string{
		"KV/Txn": "value_size:6", "KV/Put": `key:"k"`, "KV/RangeStream": `key:"k"`,
		"Auth/UserAdd": "", "Auth/Authenticate": "", "Watch/Watch": "",
	} {
		span := c.take(t, "etcdserverpb."+name)
		expectMember(t, span, s)
		described := valueOf(span, "troupe.request").GetStringValue()
		if strings.Contains(span.String(), "secret") || !strings.Contains(described, request) {
			t.Error(span)
		}
	}
}

func TestMember_ServesAndStopsWithoutACollector(t *testing.T) {
	t.Parallel()
	for name, o := range map[string]harness.Options{
		"absent": tracedTo(harness.FreeAddress(t), sampleAll),
		"silent": tracedTo(listen(t).Addr().String(), sampleAll),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o.Env = append(o.Env, "OTEL_BSP_EXPORT_TIMEOUT=500")
			s := harness.Start(t, o)
			harness.Serves(t, s)
			if !s.Log().Wait(harness.Context(t, waitTimeout), "spans were dropped") {
				t.Error("the log does not tell")
			}
			harness.Serves(t, s)
			s.Terminate(t)
		})
	}
}
