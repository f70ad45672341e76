//go:build slow

package daemon

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"troupe/integration/harness"
)

func watchOn(ctx context.Context, c *grpc.ClientConn) error {
	stream, err := pb.NewWatchClient(c).Watch(ctx)
	if err != nil {
		return err
	}
	_ = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{ // Recv has the error
		CreateRequest: &pb.WatchCreateRequest{Key: []byte("watched")}}})
	_, err = stream.Recv()
	return err
}

// renewOn renews a lease on a new stream, which stays open.
func renewOn(ctx context.Context, c *grpc.ClientConn, lease int64) (ttl int64, err error) {
	stream, err := pb.NewLeaseClient(c).LeaseKeepAlive(ctx)
	if err != nil {
		return 0, err
	}
	_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: lease})
	renewed, err := stream.Recv()
	return renewed.GetTTL(), err
}

// numberAfter returns the number on the line of text that begins with name.
func numberAfter(t testing.TB, text, name string) float64 {
	t.Helper()
	found := regexp.MustCompile(`(?m)^` + name + `\s+(\S+)`).FindStringSubmatch(text)
	if found == nil {
		t.Fatalf("no %s", name)
	}
	n, err := strconv.ParseFloat(found[1], 64)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// flood makes rounds calls in each of its workers, and runs meanwhile at the first refusal and at the end.
type flood struct {
	workers, rounds int
	call            func(context.Context, *testing.T, *harness.Server, *grpc.ClientConn) error
}

func (f flood) run(ctx context.Context, t *testing.T, s *harness.Server, meanwhile func()) {
	var served, refused atomic.Int64
	shared, once := s.Conn(t), sync.OnceFunc(meanwhile)
	atOnce(t, f.workers, func(int) error {
		for range f.rounds {
			err := f.call(ctx, t, s, shared)
			switch {
			case err == nil:
				served.Add(1)
			case status.Convert(err).Message() == "etcdserver: too many requests":
				refused.Add(1)
				once()
			default:
				return err
			}
		}
		return nil
	})
	t.Logf("%d served, %d refused", served.Load(), refused.Load())
	if served.Load() == 0 || refused.Load() == 0 {
		t.Error("some must be served and some refused")
	}
	meanwhile()
}

// reconnecting repeats a call whose connection was closed for a newer one, as happens if this process is slow.
func reconnecting(call func() error) error {
	err := call()
	for i := 0; i < 50 && status.Code(err) == codes.Unavailable; i++ {
		time.Sleep(100 * time.Millisecond)
		err = call()
	}
	return err
}

func TestDaemon_FloodsAreRefusedWithinTheMemoryLimit(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd refuses nothing for memory")
	const containerBytes = 256 << 20
	put := &pb.PutRequest{Key: []byte("large"), Value: make([]byte, 1<<20)}
	streams := flood{20, 1000, func(ctx context.Context, _ *testing.T, _ *harness.Server, c *grpc.ClientConn) error {
		return watchOn(ctx, c)
	}}
	connections := flood{20, 230, func(ctx context.Context, t *testing.T, s *harness.Server, _ *grpc.ClientConn) error {
		c := s.Conn(t)
		return reconnecting(func() error { return watchOn(ctx, c) })
	}}
	writes := flood{500, 4, func(ctx context.Context, _ *testing.T, _ *harness.Server, c *grpc.ClientConn) error {
		_, err := pb.NewKVClient(c).Put(ctx, put)
		return err
	}}
	writers := flood{200, 3, func(ctx context.Context, t *testing.T, s *harness.Server, _ *grpc.ClientConn) error {
		c := s.Conn(t)
		return reconnecting(func() error { return writes.call(ctx, t, s, c) })
	}}
	for name, floods := range map[string][]flood{"connections": {connections},
		"writes on many connections": {writers}, "writes, then streams": {writes, streams}} {
		t.Run(name, func(t *testing.T) {
			s := harness.Start(t, harness.Options{Args: []string{"--unsafe-no-fsync"},
				Env: harness.NewContainer(t, containerBytes).Env()})
			ctx := harness.Context(t, 3*time.Minute)
			lease, err := s.Client(t).Grant(ctx, 600)
			if err != nil {
				t.Fatal(err)
			}
			peak := watchMemory(t, s)
			for _, f := range floods {
				f.run(ctx, t, s, func() { wantVitalCalls(ctx, t, s, int64(lease.ID)) })
			}
			t.Logf("peak %d MiB", peak.Load()>>20)
			if peak.Load() == 0 || peak.Load() > containerBytes {
				t.Error("the peak resident memory is not within the limit")
			}
		})
	}
}

// watchMemory samples the member's resident memory until the test ends. It leaves out the mapped pages of the database
// and the binary, which the kernel drops at a container's limit.
func watchMemory(t *testing.T, s *harness.Server) (peak *atomic.Int64) {
	peak, path := new(atomic.Int64), fmt.Sprintf("/proc/%d/statm", s.Pid())
	go func() {
		for ; t.Context().Err() == nil; time.Sleep(2 * time.Millisecond) {
			var size, resident, files int64
			text, _ := os.ReadFile(path)
			_, _ = fmt.Sscan(string(text), &size, &resident, &files)
			peak.Store(max(peak.Load(), (resident-files)*int64(os.Getpagesize())))
		}
	}()
	return peak
}

// wantVitalCalls checks a renewal, an operator's call and a probe, on new connections.
func wantVitalCalls(ctx context.Context, t *testing.T, s *harness.Server, lease int64) {
	c := s.Conn(t)
	var ttl int64
	err := reconnecting(func() (err error) {
		ttl, err = renewOn(ctx, c, lease)
		return err
	})
	if err != nil || ttl <= 0 {
		t.Errorf("renewal: TTL %d, %v", ttl, err)
	}
	_, err = pb.NewMaintenanceClient(c).Status(ctx, &pb.StatusRequest{})
	if err != nil {
		t.Errorf("status: %v", err)
	}
	code, body := s.Page(t, "/livez")
	if code != http.StatusOK {
		t.Errorf("/livez: %d %s", code, body)
	}
}

// BenchmarkMemoryPerClient measures the costs that the gateway charges. Run it with -benchtime=2000x.
func BenchmarkMemoryPerClient(b *testing.B) {
	for _, name := range []string{"call", "watch", "keepalive", "connection", "json-watch"} {
		b.Run(name, func(b *testing.B) {
			s := harness.Start(b, harness.Options{Args: []string{"--unsafe-no-fsync", "--enable-pprof"}})
			live := func() float64 {
				s.Page(b, "/debug/pprof/heap?gc=1")
				s.Page(b, "/debug/pprof/heap?gc=1") // empties the pools
				_, page := s.Page(b, "/metrics")
				return numberAfter(b, page, "go_memstats_heap_inuse_bytes") +
					numberAfter(b, page, "go_memstats_stack_inuse_bytes")
			}
			c, before := s.Conn(b), live()
			for b.Loop() {
				err := openOne(b, s, c, name)
				if err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric((live()-before)/1024/float64(b.N), "KiB/client")
		})
	}
}

func openOne(b *testing.B, s *harness.Server, c *grpc.ClientConn, name string) (err error) {
	switch name {
	case "call": // whose request never comes
		_, err = c.NewStream(b.Context(), &grpc.StreamDesc{ClientStreams: true}, "/etcdserverpb.KV/Put")
	case "watch":
		err = watchOn(b.Context(), c)
	case "keepalive":
		_, err = renewOn(b.Context(), c, 1)
	case "connection":
		_, err = pb.NewMaintenanceClient(s.Conn(b)).Status(b.Context(), &pb.StatusRequest{})
	case "json-watch":
		var socket net.Conn
		socket, err = net.Dial("tcp", s.URL[len("http://"):])
		if err != nil {
			return err
		}
		b.Cleanup(func() { _ = socket.Close() })
		const create = `{"create_request":{"key":"aw=="}}`
		_, _ = fmt.Fprintf(socket, "POST /v3/watch HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n%s", len(create), create)
		_, err = socket.Read(make([]byte, 1))
	}
	return err
}
