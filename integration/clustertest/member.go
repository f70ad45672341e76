package clustertest

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"troupe/integration/harness"
	"troupe/integration/internal/history"
)

// API holds a member's gRPC clients. They repeat a call only after logging in (see Cluster.EnableAuth), and they
// reconnect quickly after a restart.
type API struct {
	pb.KVClient
	pb.WatchClient
	pb.LeaseClient
	pb.ClusterClient
	pb.MaintenanceClient
	pb.AuthClient
}

// Member is one server of a Cluster. It keeps its ports and data directory across restarts.
type Member struct {
	*harness.Server
	Name string
	// ID is set once the member has been added or has become ready.
	ID uint64
	// PeerURL is the advertised peer URL. With Options.Partitions it is a proxy in front of Server.PeerURL.
	PeerURL string
	// Args are this member's own flags for its next start. They override all others.
	Args []string
	API  API

	cluster   *Cluster
	conn      *grpc.ClientConn
	proxy     *proxyPort // nil without Options.Partitions
	bootstrap []string   // the --initial-cluster* flags
	serving   bool       // it became ready and is not expected to exit
	frozen    bool
	isolated  bool
	learner   bool
}

func (c *Cluster) dial(t testing.TB, s *harness.Server) *grpc.ClientConn {
	t.Helper()
	const redial = 100 * time.Millisecond
	conn, err := grpc.NewClient("passthrough:///"+s.Endpoint(),
		grpc.WithTransportCredentials(s.Credentials()),
		grpc.WithUnaryInterceptor(c.actAsRoot()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(1<<30)),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff: backoff.Config{BaseDelay: redial, MaxDelay: redial, Multiplier: 1}, MinConnectTimeout: Timeout,
		}))
	if err != nil {
		t.Fatalf("dial %s: %v", s.URL, err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

func apiOver(conn grpc.ClientConnInterface) API {
	return API{
		pb.NewKVClient(conn), pb.NewWatchClient(conn), pb.NewLeaseClient(conn),
		pb.NewClusterClient(conn), pb.NewMaintenanceClient(conn), pb.NewAuthClient(conn),
	}
}

// Recorded returns the member's API for a client whose calls go into a history. It is safe for concurrent use.
func (m *Member) Recorded(calls *history.Recorder, client string) API {
	return apiOver(calls.Conn(client, m.Name, m.conn))
}

// String returns the member's name and kind.
func (m *Member) String() string { return m.Name + " (" + m.Kind.String() + ")" }

// SetArgs replaces Args.
func (m *Member) SetArgs(args ...string) { m.Args = args }

// Launch starts the process without waiting for it. Follow it with WaitReady or ExitCode.
func (m *Member) Launch(t testing.TB) {
	t.Helper()
	if m.Running() {
		t.Fatalf("%s is already running", m)
	}
	m.checkNoPanic(t)
	m.cluster.workload.leaves(m)
	identity := []string{"--name", m.Name, "--initial-advertise-peer-urls", m.PeerURL}
	m.Server.SetArgs(slices.Concat(identity, m.bootstrap, m.cluster.options.Args, m.Args)...)
	if err := m.Server.Launch(); err != nil {
		t.Fatalf("launch %s: %v", m, err)
	}
	m.serving, m.frozen = false, false
	m.cluster.network.identify(m)
}

// WaitReady waits until a launched member serves clients, which needs a quorum.
func (m *Member) WaitReady(t testing.TB) {
	t.Helper()
	if err := m.Ready(); err != nil {
		t.Fatalf("%s: %v", m, err)
	}
	m.serving = true
	m.ID = m.Status(t).Header.MemberId
	m.cluster.network.identify(m)
	m.cluster.workload.attach(m)
}

// Start launches the member and waits until it is ready.
func (m *Member) Start(t testing.TB) {
	t.Helper()
	m.Launch(t)
	m.WaitReady(t)
}

// Kill sends SIGKILL and waits for the exit.
func (m *Member) Kill(t testing.TB) {
	t.Helper()
	m.expectExit(t)
	m.Server.Kill(t)
}

// Terminate sends SIGTERM and requires a clean exit.
func (m *Member) Terminate(t testing.TB) {
	t.Helper()
	m.expectExit(t)
	if w := m.cluster.workload; w != nil && w.clients[m] != nil && m.Kind != harness.Troupe {
		// etcd would wait seven seconds for the workload's watch to end.
		c := w.clients[m]
		defer time.AfterFunc(500*time.Millisecond, func() { w.reconnectWatch(c) }).Stop()
	}
	m.Server.Terminate(t)
}

// ExitCode waits for the process to exit, marks that exit as expected, and returns its code.
func (m *Member) ExitCode(t testing.TB) int {
	t.Helper()
	m.serving = false
	return m.Server.ExitCode(t)
}

// ExpectWithdrawal marks a member that is about to stop serving. It no longer counts as live, and may exit at any time.
func (m *Member) ExpectWithdrawal(t testing.TB) {
	t.Helper()
	m.expectExit(t)
}

// Freeze pauses the process with SIGSTOP.
func (m *Member) Freeze(t testing.TB) {
	t.Helper()
	m.frozen = true
	m.Server.Freeze(t)
}

// Thaw resumes a frozen process.
func (m *Member) Thaw() {
	m.frozen = false
	m.Server.Thaw()
}

// Swap stops the member cleanly and starts another binary on the same data directory.
func (m *Member) Swap(t testing.TB, kind harness.Kind) {
	t.Helper()
	m.Terminate(t)
	m.UseKind(t, kind)
	m.Start(t)
}

// Status returns the member's answer to the Status call.
func (m *Member) Status(t testing.TB) (status *pb.StatusResponse) {
	t.Helper()
	Retry(t, "status of "+m.String(), func(ctx context.Context) (err error) {
		m.requireRunning(t)
		status, err = m.API.Status(ctx, &pb.StatusRequest{})
		return err
	})
	return status
}

// Metric returns the sum of a metric's samples that carry all the labels, written like `To="1f"`. It returns 0 if
// there is no such sample.
func (m *Member) Metric(t testing.TB, name string, labels ...string) (sum float64) {
	t.Helper()
	status, page := m.Page(t, "/metrics")
	if status != http.StatusOK {
		t.Fatalf("metrics of %s: status %d", m, status)
	}
	for line := range strings.SplitSeq(page, "\n") {
		named := strings.HasPrefix(line, name+" ") || strings.HasPrefix(line, name+"{")
		if !named || slices.ContainsFunc(labels, func(label string) bool { return !strings.Contains(line, label) }) {
			continue
		}
		value, err := strconv.ParseFloat(line[strings.LastIndexByte(line, ' ')+1:], 64)
		if err != nil {
			t.Fatalf("metrics of %s: %q: %v", m, line, err)
		}
		sum += value
	}
	return sum
}

func (m *Member) expectExit(t testing.TB) {
	t.Helper()
	m.requireRunning(t)
	m.serving = false
	m.cluster.workload.leaves(m)
}

func (m *Member) requireRunning(t testing.TB) {
	t.Helper()
	if m.serving && !m.Running() {
		t.Fatalf("%s exited unexpectedly with code %d:\n%s", m, m.ExitCode(t), m.Log().Ending())
	}
}

// checkNoPanic looks for a Go stack trace in the log of the last process, if that was troupe.
func (m *Member) checkNoPanic(t testing.TB) {
	t.Helper()
	if m.Log() == nil {
		return
	}
	lines := m.Log().Lines()
	i := slices.IndexFunc(lines, func(line string) bool {
		return strings.HasPrefix(line, "panic:") || strings.HasPrefix(line, "fatal error:") ||
			strings.Contains(line, " [running]:") || strings.Contains(line, "DATA RACE")
	})
	if i >= 0 && !m.Log().Contains("go.etcd.io/etcd/server/") {
		t.Errorf("%s panicked:\n%s", m, strings.Join(lines[i:min(i+logLines, len(lines))], "\n"))
	}
}
