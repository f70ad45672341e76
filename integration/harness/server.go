package harness

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"troupe/integration/testpki"
)

const (
	// ReadyMessage is the log line that says a server serves; every tool around etcd waits for it.
	ReadyMessage = "ready to serve client requests"
	// undecidedVersion is what /version says while the cluster has no version yet.
	undecidedVersion = "not_decided"
	// readyTimeout covers a start on a slow, busy machine: recovery, election, first entries.
	readyTimeout = 60 * time.Second
	// exitTimeout is far above the drain time of any server here; past it the process is called stuck.
	exitTimeout = 30 * time.Second
	// SmallPipeBytes is the capacity of a small pipe: one page, the least that Linux gives.
	SmallPipeBytes = 4096
)

// ErrNotReady means that a server ended, or did not serve in time. The error's text holds the end of its log.
var ErrNotReady = errors.New("harness: server did not become ready")

// Options describe a server to start. The zero value is troupe on a fresh directory with default settings.
type Options struct {
	Kind Kind
	// Binary, if set, is run in place of the kind's usual program.
	Binary string
	// Dir is the data directory; empty: a new one that goes away with the test.
	Dir string
	// Args are added after the usual ones, so that they win.
	Args []string
	// Env is the whole environment besides PATH. A server must start with nothing else.
	Env []string
	// NoFlags leaves out the usual flags, for tests that configure the server another way.
	NoFlags bool
	// SmallPipe makes the pipe for the process's output hold SmallPipeBytes only, where the system allows it.
	SmallPipe bool
	// CA turns on mutual TLS on the client and peer ports, with certificates that it issues.
	CA *testpki.CA
	// TunedEtcd gives an etcd with TLS a second port for HTTP, without which it serves gRPC far more slowly.
	TunedEtcd bool
	// SlowDisk makes SetSyncDelay and SetDiskFull work. A test calls RequireSlowDisk first.
	SlowDisk bool
	// Prefix is a command that executes the server in its own place, such as nsenter with its arguments.
	Prefix []string
	// SoundFiles makes New and Start call ForbidDamageReports.
	SoundFiles bool
}

// Server is one server process on ports of its own. It may be stopped and started again on the same directory and the
// same ports. It is not safe for concurrent use, except that the clients made by it are.
type Server struct {
	Kind Kind
	// Dir is the data directory.
	Dir string
	// URL is the client URL, PeerURL the one for members.
	URL, PeerURL string
	// Certs and ClientCerts are the files of the server and of Ctl. Options.CA sets them.
	Certs, ClientCerts testpki.Files
	// TLS configures the clients that the server's methods create; nil means plaintext. Options.CA sets it.
	TLS *tls.Config

	certDir string
	// httpURL is the port of Options.TunedEtcd, or empty.
	httpURL string
	options Options
	binary  string
	ports   []*port
	cmd     *exec.Cmd
	log     *Log
	exited  chan struct{}
	exitErr error
	disk    slowDisk
	faults  FileFaults
	// earlierDamage is the part of DamageReports from before the last start.
	earlierDamage []string
}

// Start starts a server, waits until it serves, and ends it with the test.
func Start(t testing.TB, o Options) *Server {
	t.Helper()
	s := New(t, o)
	s.Start(t)
	return s
}

// New reserves ports and a directory for a server without starting it.
func New(t testing.TB, o Options) *Server {
	t.Helper()
	if o.Dir == "" {
		o.Dir = filepath.Join(t.TempDir(), "data")
	}
	s, err := NewServer(o)
	if err != nil {
		t.Fatalf("harness: %s: %v", o.Kind, err)
	}
	t.Cleanup(func() {
		if t.Failed() && s.log != nil && (s.Kind == Troupe || !s.Running()) {
			t.Logf("end of the log of %s on %s:\n%s", s.Kind, s.URL, s.log.Ending())
		}
		s.Close()
	})
	if o.SoundFiles {
		s.ForbidDamageReports(t)
	}
	return s
}

// NewServer is New for programs that are not tests; Options.Dir must be set, and the caller calls Close.
func NewServer(o Options) (*Server, error) {
	binary := o.Binary
	if binary == "" {
		var err error
		if binary, err = BinaryPath(o.Kind); err != nil {
			return nil, err
		}
	}
	client, err := reservePort()
	if err != nil {
		return nil, err
	}
	peer, err := reservePort()
	if err != nil {
		client.release()
		return nil, err
	}
	s := &Server{
		Kind: o.Kind, Dir: o.Dir, URL: client.url(), PeerURL: peer.url(),
		options: o, binary: binary, ports: []*port{client, peer},
	}
	if o.CA != nil {
		if err := s.useTLS(o.CA); err != nil {
			s.Close()
			return nil, err
		}
	}
	return s, nil
}

// Flags are the usual flags of a one-member cluster, the same for both kinds.
func (s *Server) Flags() []string {
	flags := []string{
		"--data-dir", s.Dir,
		"--listen-client-urls", s.URL, "--advertise-client-urls", s.URL,
		"--listen-peer-urls", s.PeerURL, "--initial-advertise-peer-urls", s.PeerURL,
		"--initial-cluster", "default=" + s.PeerURL,
	}
	if s.options.CA != nil {
		flags = append(flags, s.Certs.ServerFlags()...)
	}
	if s.httpURL != "" {
		flags = append(flags, "--listen-client-http-urls", s.httpURL)
	}
	return flags
}

// SetArgs replaces Options.Args for the next start.
func (s *Server) SetArgs(args ...string) { s.options.Args = args }

// SetEnv replaces Options.Env for the next start.
func (s *Server) SetEnv(env ...string) { s.options.Env = env }

// SetPrefix replaces Options.Prefix for the next start.
func (s *Server) SetPrefix(words ...string) { s.options.Prefix = words }

// UseProgram makes the next start run another build of the same kind.
func (s *Server) UseProgram(path string) { s.binary = path }

// UseKind makes the next start run the other program on the same directory and ports.
func (s *Server) UseKind(t testing.TB, k Kind) {
	t.Helper()
	binary, err := BinaryPath(k)
	if err != nil {
		t.Fatalf("harness: %s: %v", k, err)
	}
	s.Kind, s.binary = k, binary
}

// Start starts the process, again after a stop, and waits until it serves and its cluster has a version.
func (s *Server) Start(t testing.TB) {
	t.Helper()
	if err := s.Run(); err != nil {
		t.Fatalf("harness: %s: %v", s.Kind, err)
	}
}

// Run is Start for programs that are not tests.
func (s *Server) Run() error {
	if err := s.Launch(); err != nil {
		return err
	}
	return s.Ready()
}

// Ready waits until a launched process serves and its cluster has a version.
func (s *Server) Ready() error {
	ctx, cancel := context.WithTimeout(context.Background(), readyTimeout)
	defer cancel()
	if !s.log.Wait(ctx, ReadyMessage) {
		err := fmt.Errorf("%w; its end:\n%s", ErrNotReady, s.log.Ending())
		s.signal(syscall.SIGKILL)
		<-s.exited
		return err
	}
	return s.settled(ctx)
}

// settled waits until the member has decided its cluster's version. etcd does that after it says that it serves, by an
// entry of its own; a comparison that runs before it sees two moments of one server's life as two servers' answers.
func (s *Server) settled(ctx context.Context) error {
	for {
		err := s.versionDecided(ctx)
		if err == nil {
			return nil
		}
		select {
		case <-time.After(pollInterval):
		case <-s.exited:
			return fmt.Errorf("%w: it ended; its end:\n%s", ErrNotReady, s.log.Ending())
		case <-ctx.Done():
			return fmt.Errorf("%w: %w; its end:\n%s", ErrNotReady, err, s.log.Ending())
		}
	}
}

func (s *Server) versionDecided(ctx context.Context) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, s.HTTPURL()+"/version", nil)
	if err != nil {
		return err
	}
	request.Close = true // a server counts its connections, and tests look at that
	response, err := s.HTTPClient().Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	var answer struct {
		Cluster string `json:"etcdcluster"`
		Storage string `json:"storage"`
	}
	if err := json.NewDecoder(response.Body).Decode(&answer); err != nil {
		return err
	}
	// With a long interval etcd's first commit, and with it the version, may never come.
	if strings.Contains(strings.Join(s.options.Args, " "), "--backend-batch-interval") {
		answer.Storage = strings.TrimSuffix(answer.Storage, "unknown")
	}
	return versionsSettled(answer.Cluster, answer.Storage)
}

// versionsSettled judges the fields of /version.
func versionsSettled(cluster, storage string) error {
	if cluster == "" || cluster == undecidedVersion {
		return errors.New("cluster version not decided")
	}
	if cluster == "3.5.0" {
		return nil // storage versions begin with 3.6
	}
	// etcd's file follows in a step of its own, up to 4 s later, and has no version before its first commit. After a
	// downgrade it may stay above, as long as its log demands it.
	if storage == "unknown" || storage != "" && storage < cluster[:strings.LastIndexByte(cluster, '.')] {
		return fmt.Errorf("storage version %s is behind that of the cluster, %s", storage, cluster)
	}
	return nil
}

var logCount atomic.Int64

// Launch starts the process without waiting for anything.
func (s *Server) Launch() error {
	var args []string
	if !s.options.NoFlags {
		args = s.Flags()
	}
	words := slices.Concat(s.options.Prefix, []string{s.binary}, args, s.options.Args)
	if s.Kind == Etcd35 {
		for i, word := range words {
			words[i] = strings.Replace(word, "--snapshot-catchup-entries", "--experimental-snapshot-catchup-entries", 1)
		}
	}
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Env = append([]string{"PATH=" + os.Getenv("PATH")}, s.options.Env...)
	cmd.Dir = filepath.Dir(s.Dir)
	cmd.SysProcAttr = childAttributes()
	reader, writer, err := os.Pipe()
	if err != nil {
		return err
	}
	if s.options.SmallPipe {
		shrinkPipe(writer)
	}
	cmd.Stdout, cmd.Stderr = writer, writer
	exited, start := make(chan struct{}), cmd.Start
	if s.options.SlowDisk {
		start = func() error { return s.disk.start(cmd, exited) }
	} else if s.faults != nil {
		start = func() error { return s.faults.Start(cmd, exited) }
	}
	if err := start(); err != nil {
		reader.Close()
		writer.Close()
		return err
	}
	writer.Close()
	s.earlierDamage = s.DamageReports()
	s.cmd, s.log, s.exited = cmd, newLog(), exited
	var file *os.File
	if dir := os.Getenv("TROUPE_TEST_LOGS"); dir != "" {
		name := fmt.Sprintf("%s-%d-%d.log", s.Kind, os.Getpid(), logCount.Add(1))
		file, _ = os.Create(filepath.Join(dir, name)) // without the file only the copy is missing
	}
	go func(l *Log) {
		l.consume(reader, file)
		reader.Close()
		if file != nil {
			file.Close()
		}
	}(s.log)
	go func(l *Log, exited chan struct{}) {
		s.exitErr = cmd.Wait()
		l.awaitEnd()
		close(exited)
	}(s.log, s.exited)
	return nil
}

// Log gives the output of the process that was started last.
func (s *Server) Log() *Log { return s.log }

// Pid is the process id of the process that was started last.
func (s *Server) Pid() int { return s.cmd.Process.Pid }

// Exited is closed when the process that was started last has ended and its output has been read.
func (s *Server) Exited() <-chan struct{} { return s.exited }

// Running reports whether the process has not ended.
func (s *Server) Running() bool {
	if s.cmd == nil {
		return false
	}
	select {
	case <-s.exited:
		return false
	default:
		return true
	}
}

// ExitCode waits for the end of the process and gives its code; -1 after a signal.
func (s *Server) ExitCode(t testing.TB) int {
	t.Helper()
	select {
	case <-s.exited:
		return s.cmd.ProcessState.ExitCode()
	case <-time.After(exitTimeout):
		t.Fatalf("harness: %s did not end; end of its log:\n%s", s.Kind, s.log.Ending())
		return 0
	}
}

// Kill ends the process as a power cut of the process would: SIGKILL, at once.
func (s *Server) Kill(t testing.TB) {
	t.Helper()
	s.signal(syscall.SIGKILL)
	s.ExitCode(t)
}

// Terminate sends SIGTERM, checks that the server exits cleanly, and gives the time that took. etcd ends itself with
// the signal it got; troupe exits with 0.
func (s *Server) Terminate(t testing.TB) time.Duration {
	t.Helper()
	begin := time.Now()
	s.signal(syscall.SIGTERM)
	code := s.ExitCode(t)
	took := time.Since(begin)
	state, _ := s.cmd.ProcessState.Sys().(syscall.WaitStatus)
	etcdWay := state.Signaled() && state.Signal() == syscall.SIGTERM
	if code != 0 && !(etcdWay && (s.Kind != Troupe || EtcdStandsIn())) {
		t.Errorf("%s after SIGTERM: %v; end of its log:\n%s", s.Kind, s.exitErr, s.log.Ending())
	}
	return took
}

// Signal sends a signal to the process.
func (s *Server) Signal(sig syscall.Signal) { s.signal(sig) }

// Freeze stops the process and waits until it stands still: the signal only asks, and the last thread may answer a
// request meanwhile. Thaw lets it go on.
func (s *Server) Freeze(t testing.TB) {
	t.Helper()
	s.signal(syscall.SIGSTOP)
	AwaitStopped(t, s.cmd.Process.Pid)
}

// AwaitStopped waits until SIGSTOP has stopped every thread of a process. It waits only on Linux.
func AwaitStopped(t testing.TB, pid int) {
	t.Helper()
	Eventually(t, readyTimeout, "the process stands still", func() error { return frozen(pid) })
}

// Thaw lets a process go on that Freeze has stopped.
func (s *Server) Thaw() { s.signal(syscall.SIGCONT) }

func (s *Server) signal(sig syscall.Signal) {
	if s.Running() {
		s.cmd.Process.Signal(sig)
	}
}

// Close kills the process and gives the ports back. It may be called more than once.
func (s *Server) Close() {
	if s.Running() {
		s.signal(syscall.SIGCONT)
		s.signal(syscall.SIGKILL)
		<-s.exited
	}
	for _, p := range s.ports {
		p.release()
	}
	s.ports = nil
	_ = os.RemoveAll(s.certDir)
}

// Endpoint is the client address without the scheme, as etcdctl takes it.
func (s *Server) Endpoint() string {
	return strings.TrimPrefix(strings.TrimPrefix(s.URL, "http://"), "https://")
}
