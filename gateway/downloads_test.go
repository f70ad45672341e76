package gateway

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"troupe/actors/actorstest"
)

// dialNarrow gives a connection with windows of 64 KiB, which do not grow, and tells its address.
func dialNarrow(t *testing.T, e *edge) (client pb.MaintenanceClient, address func() string) {
	t.Helper()
	var local atomic.Value
	conn, err := grpc.NewClient(e.addr, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(64<<10), grpc.WithStaticConnWindowSize(64<<10),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			c, err := new(net.Dialer).DialContext(ctx, "tcp", address)
			if err == nil {
				local.Store(c.LocalAddr().String())
			}
			return c, err
		}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return pb.NewMaintenanceClient(conn), func() string { return local.Load().(string) }
}

// rest reads a snapshot to its end.
func rest(stream pb.Maintenance_SnapshotClient) (got []byte, err error) {
	for {
		r, err := stream.Recv()
		if err != nil {
			return got, err
		}
		got = append(got, r.Blob...)
	}
}

// Clients that read nothing do not keep others from a backup, and one that reads slowly gets all of its own meanwhile.
func TestSnapshot_ClientsThatNeverReadDoNotLockOutBackups(t *testing.T) {
	k := &fakeKeeper{content: bytes.Repeat([]byte("0123456789abcdef"), 1<<20), places: 2}
	clock := actorstest.NewManualClock()
	e := newBoundedEdge(t, func(cfg *Config) {
		k.fakeRoom = cfg.Store.(*fakeRoom)
		cfg.Store = k
		useClock(cfg, clock)
	}, func(s *Server) { s.admission.Limits.Downloads = k.places })
	e.ready()
	begin := func() (pb.Maintenance_SnapshotClient, func() string) {
		client, address := dialNarrow(t, e)
		stream, err := client.Snapshot(within(t), &pb.SnapshotRequest{})
		if err != nil {
			t.Fatal(err)
		}
		return stream, address
	}
	slow, _ := begin()
	if _, err := slow.Header(); err != nil {
		t.Fatal(err)
	}
	silent, address := begin()
	if _, err := silent.Header(); err != nil {
		t.Fatal(err)
	}

	var read []byte
	take := func() {
		r, err := slow.Recv()
		if err != nil {
			t.Fatalf("the slow one after %d bytes: %v", len(read), err)
		}
		read = append(read, r.Blob...)
	}
	newcomer, _ := begin()
	admitted := make(chan struct{})
	go func() {
		_, _ = newcomer.Header() // Recv reports a failure
		close(admitted)
	}()
	for tries := 0; !strings.Contains(e.log.String(), "client does not read its snapshot"); tries++ {
		if tries == 30 {
			t.Fatal("no download makes room")
		}
		clock.Advance(3 * time.Second)
		for range 16 { // more than the windows hold
			take()
		}
	}
	receive(t, admitted)
	first, err := newcomer.Recv()
	if err != nil {
		t.Fatal(err)
	}
	wantPage(t, e, "/metrics", `troupe_gateway_rejected_total{kind="snapshot"} 0`,
		`troupe_gateway_open{kind="snapshot"} 2`, `troupe_gateway_open_bound{kind="snapshot"} 2`)
	log := e.log.String()
	said := fmt.Sprintf(`"remote":%q`, address())
	if strings.Count(log, "client does not read its snapshot") != 1 || !strings.Contains(log, said) {
		t.Errorf("the log does not tell once that the download of %s made room", address())
	}
	if _, err := rest(silent); status.Code(err) != codes.Unavailable || !strings.Contains(err.Error(), "did not read") {
		t.Errorf("the silent one ended by %v", err)
	}
	wantRest(t, k, "newcomer", newcomer, first.Blob)
	wantRest(t, k, "slow", slow, read)
	eventually(t, "all places are free", func() bool {
		return e.admission.Limits.Snapshots.Open() == 0 && k.open.Load() == 0
	})
}

func wantRest(t *testing.T, k *fakeKeeper, who string, stream pb.Maintenance_SnapshotClient, got []byte) {
	t.Helper()
	more, err := rest(stream)
	got = append(got, more...)
	if !errors.Is(err, io.EOF) || len(got) != len(k.content)+32 || !bytes.HasPrefix(got, k.content) {
		t.Errorf("the %s got %d bytes: %v", who, len(got), err)
	}
}

// stalledWriter is an HTTP client that reads nothing until resume is closed.
type stalledWriter struct {
	*httptest.ResponseRecorder
	stalled *atomic.Bool
	resume  chan struct{}
}

func (w stalledWriter) Write(p []byte) (int, error) {
	w.stalled.Store(true)
	<-w.resume
	return w.ResponseRecorder.Write(p)
}

func TestSnapshot_AnEndedJSONDownloadFreesItsCopyWhileAWriteIsBlocked(t *testing.T) {
	k := &fakeKeeper{content: make([]byte, 1<<20), places: 1}
	e := newReadyEdge(t, func(cfg *Config) {
		k.fakeRoom = cfg.Store.(*fakeRoom)
		cfg.Store = k
	})
	w := stalledWriter{httptest.NewRecorder(), new(atomic.Bool), make(chan struct{})}
	var served sync.WaitGroup
	defer served.Wait()
	defer close(w.resume)
	served.Go(func() {
		e.json.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/v3/maintenance/snapshot", nil))
	})
	eventually(t, "the write blocks", w.stalled.Load)
	e.Drain()
	eventually(t, "the copy and its slot are free", func() bool {
		return e.admission.Limits.Snapshots.Open() == 0 && k.open.Load() == 0
	})
}
