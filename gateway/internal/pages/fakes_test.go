package pages

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"troupe/actors"
	"troupe/authactor"
	"troupe/gateway/conn"
	"troupe/gateway/internal/pages/health"
	"troupe/gateway/internal/usage"
	"troupe/leaseactor"
	"troupe/proto"
	"troupe/storeactor"
)

// fakeMember is a healthy member with authentication disabled.
type fakeMember struct {
	Guard
	picture    func(perKind int) *actors.Picture
	scan       func(context.Context, storeactor.KeyspaceQuery) (storeactor.Keyspace, error)
	streams    []proto.StreamInfo
	streamsErr error
	usage      usage.Report
}

func (*fakeMember) State() health.State {
	return health.State{Raft: &proto.RaftStatus{Leader: 7}, Ready: true, Revision: 2, Quota: 2 << 30}
}
func (*fakeMember) Enabled() bool                                  { return false }
func (*fakeMember) Denials() ([]usage.Denial, *authactor.Policy)   { return nil, nil }
func (*fakeMember) RequireRoot(context.Context, string) error      { return nil }
func (*fakeMember) Read(context.Context, bool) error               { return nil }
func (*fakeMember) ReadIndex(context.Context) (proto.Index, error) { return 1, nil }
func (*fakeMember) Load() Load {
	return Load{Limits: []Limit{{"request", 1, 2}}, Budget: Budget{{Name: "bulk", Bytes: 2048, Bound: 1024, Waiting: 3}}}
}
func (f *fakeMember) Usage() usage.Report                   { return f.usage }
func (*fakeMember) Clients(int) []Client                    { return nil }
func (*fakeMember) WatchConnections() map[uint64]*conn.Conn { return nil }
func (f *fakeMember) Actors(perKind int) *actors.Picture    { return f.picture(perKind) }

func (*fakeMember) Leases() leaseactor.Inspection {
	return leaseactor.Inspection{Leases: 5, Overdue: 2, OldestOverdue: 3 * time.Second}
}

func (f *fakeMember) WatchStreams(ctx context.Context, _, _ int) ([]proto.StreamInfo, error) {
	return f.streams, cmp.Or(ctx.Err(), f.streamsErr)
}

func (f *fakeMember) Keyspace(ctx context.Context, q storeactor.KeyspaceQuery) (storeactor.Keyspace, error) {
	return f.scan(ctx, q)
}

// fixture serves the debug pages in process, and Introspect on loopback.
type fixture struct {
	*Pages
	handler http.Handler
	conn    *grpc.ClientConn
}

func newFixture(t *testing.T, m *fakeMember) *fixture {
	t.Helper()
	p := New(t.Context(), Config{ID: 7, Member: m, Guard: m, Registry: prometheus.NewRegistry(),
		RequestTimeout: 7 * time.Second})
	mux, server := http.NewServeMux(), grpc.NewServer()
	p.RegisterDebug(mux, false)
	p.RegisterIntrospect(server, nil)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = server.Serve(l) }()
	t.Cleanup(server.Stop)
	client, err := grpc.NewClient("passthrough:///"+l.Addr().String(),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	return &fixture{p, Access{}.AllowOrigins(p.Restrict(mux)), client}
}

func get(t *testing.T, f *fixture, path string) (code int, body string) {
	w := httptest.NewRecorder()
	f.handler.ServeHTTP(w, httptest.NewRequestWithContext(within(t), http.MethodGet, path, nil))
	return w.Code, w.Body.String()
}

// page fetches a page as a browser does, and checks its security headers.
func (f *fixture) page(t *testing.T, path string) string {
	t.Helper()
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, path, nil)
	r.Header.Set("Accept", "text/html,application/xhtml+xml,*/*;q=0.8")
	f.handler.ServeHTTP(w, r)
	if w.Code != http.StatusOK {
		t.Fatalf("%s: %d %s", path, w.Code, w.Body)
	}
	policy := w.Header().Get("Content-Security-Policy")
	nonce := regexp.MustCompile(`script-src 'nonce-(\w+)'`).FindStringSubmatch(policy)
	if nonce == nil || !strings.Contains(policy, "default-src 'none'") || strings.Contains(policy, "unsafe") {
		t.Fatalf("the policy is %s", policy)
	}
	for _, tag := range regexp.MustCompile(`<(script|style)[^>]*>`).FindAllString(w.Body.String(), -1) {
		if !strings.Contains(tag, `nonce="`+nonce[1]+`"`) {
			t.Errorf("%s is not of this answer", tag)
		}
	}
	if w.Header().Get("Access-Control-Allow-Origin") != "" || w.Header().Get("Cache-Control") != "no-store" {
		t.Errorf("the headers are %v", w.Header())
	}
	return w.Body.String()
}

func (c *cache[V]) expireAt(at time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.expires = at
}

func within(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	t.Cleanup(cancel)
	return ctx
}

// testTimeout is how long a test waits for what must happen, on a slow machine with the race detector too.
const testTimeout = time.Minute

// eventually waits for a condition.
func eventually(t testing.TB, what string, holds func() bool) {
	t.Helper()
	for end := time.Now().Add(testTimeout); time.Now().Before(end); time.Sleep(time.Millisecond) {
		if holds() {
			return
		}
	}
	t.Fatalf("did not happen: %s", what)
}
