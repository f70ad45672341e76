//go:build slow

package daemon

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/harness"
)

func TestDaemon_SecondStartOnALiveDirectoryWaitsForIt(t *testing.T) {
	t.Parallel()
	harness.TroupeOnly(t, "etcd waits with another message")
	ctx := harness.Context(t, 2*time.Minute)
	first := harness.Start(t, harness.Options{})
	second := harness.New(t, harness.Options{Dir: first.Dir})
	succeed(t, second.Launch())
	client := first.Client(t)
	// Each defragmentation releases the lock of the file that it replaces, which must not let the second process in.
	harness.Eventually(t, time.Minute, "the second process says what it waits for", func() error {
		_, err := client.Defragment(ctx, first.URL)
		succeed(t, err)
		if !second.Running() {
			t.Fatal("the second process has exited")
		}
		if !second.Log().Contains("another process to release its files") {
			return errors.New(second.Log().Tail(3))
		}
		return nil
	})
	_, err := client.Put(ctx, "last", "write")
	succeed(t, err)
	first.Terminate(t)
	succeed(t, second.Ready())
	if r, err := second.Client(t).Get(ctx, "last"); err != nil || r.Count != 1 {
		t.Errorf("the second process answers %v, %v", r, err)
	}
}

func TestDaemon_SecondStartOnALivePortIsRefused(t *testing.T) {
	t.Parallel()
	s := harness.Start(t, harness.Options{})
	second := harness.New(t, harness.Options{})
	second.SetArgs("--listen-client-urls", s.URL)
	if err := second.Launch(); err != nil {
		t.Fatal(err)
	}
	if code := second.ExitCode(t); code == 0 {
		t.Errorf("the second one exited with 0")
	}
	if !second.Log().Contains("address already in use") {
		t.Errorf("the refusal does not say why:\n%s", second.Log().Tail(10))
	}
	harness.Serves(t, s)
}

func TestDaemon_SigtermWhenIdleExitsWithZeroSoon(t *testing.T) {
	s := harness.Start(t, harness.Options{Args: []string{"--unsafe-no-fsync"}}) // the disk's speed is not the subject
	harness.Serves(t, s)
	// A stop that waits for a time-out does so each time; a busy machine makes one stop slow, not all.
	const stops = 5
	for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT} {
		quickest := time.Duration(math.MaxInt64)
		for i := 0; i < stops && quickest > 1500*time.Millisecond; i++ {
			begin := time.Now()
			s.Signal(sig)
			code := s.ExitCode(t)
			quickest = min(quickest, time.Since(begin))
			if code != 0 && !harness.EtcdStandsIn() {
				t.Errorf("%v: exit code %d", sig, code)
			}
			s.Start(t)
		}
		if quickest > 1500*time.Millisecond {
			t.Errorf("%v: the quickest of %d stops took %v, want less than 1.5 s", sig, stops, quickest)
		}
	}
}

// Requests under way when SIGTERM comes are answered, and what was answered is there afterwards.
func TestDaemon_SigtermUnderLoadLosesNothing(t *testing.T) {
	t.Parallel()
	s := harness.Start(t, harness.Options{})
	ctx := harness.Context(t, limit)
	kv := pb.NewKVClient(s.Conn(t)) // not the official client: that would wait for the server's return
	last := int64(0)
	for {
		r, err := kv.Put(ctx, &pb.PutRequest{Key: []byte("key")})
		if err != nil {
			break
		}
		if last = r.Header.Revision; last == 300 {
			s.Signal(syscall.SIGTERM)
		}
	}
	if last < 300 {
		t.Fatalf("puts failed at revision %d, before the signal", last)
	}
	s.ExitCode(t)
	s.Start(t)
	r, err := pb.NewKVClient(s.Conn(t)).Range(ctx, &pb.RangeRequest{Key: []byte("key")})
	if err != nil || r.Header.Revision < last {
		t.Errorf("after SIGTERM: %v, %v; acknowledged up to %d", r, err, last)
	}
}

func TestDaemon_StoppedProcessGoesOnAfterwards(t *testing.T) {
	t.Parallel()
	s := harness.Start(t, harness.Options{})
	harness.Serves(t, s)
	s.Freeze(t)
	client := s.Client(t)
	answered := make(chan error, 1)
	go func() {
		_, err := client.Put(harness.Context(t, limit), "while", "stopped")
		answered <- err
	}()
	select {
	case err := <-answered:
		t.Fatalf("a stopped server answered: %v", err)
	case <-time.After(1200 * time.Millisecond): // longer than an election timeout
	}
	s.Thaw()
	if err := <-answered; err != nil {
		t.Errorf("put across the stop: %v", err)
	}
	harness.Serves(t, s)
}

func TestDaemon_NotifiesSystemdWhenItServes(t *testing.T) {
	t.Parallel()
	socket := filepath.Join(t.TempDir(), "notify")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	s := harness.New(t, harness.Options{Env: []string{"NOTIFY_SOCKET=" + socket}})
	if err := s.Launch(); err != nil {
		t.Fatal(err)
	}
	buffer := make([]byte, 4096)
	if err := conn.SetReadDeadline(time.Now().Add(limit)); err != nil {
		t.Fatal(err)
	}
	n, err := conn.Read(buffer)
	for err == nil && strings.HasPrefix(string(buffer[:n]), "STATUS=") { // the start is slow
		n, err = conn.Read(buffer)
	}
	if err != nil {
		t.Fatalf("no notification: %v; log:\n%s", err, s.Log().Tail(10))
	}
	if !strings.Contains(string(buffer[:n]), "READY=1") {
		t.Errorf("notified %q, want READY=1", buffer[:n])
	}
	harness.Serves(t, s)
}

// A server that cannot serve must not say that it does.
func TestDaemon_FailedStartNotifiesNobody(t *testing.T) {
	t.Parallel()
	socket := filepath.Join(t.TempDir(), "notify")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	other := harness.Start(t, harness.Options{})
	s := harness.New(t, harness.Options{Env: []string{"NOTIFY_SOCKET=" + socket}})
	s.SetArgs("--listen-client-urls", other.URL)
	if err := s.Launch(); err != nil {
		t.Fatal(err)
	}
	s.ExitCode(t)
	if err := conn.SetDeadline(time.Now().Add(limit)); err != nil {
		t.Fatal(err)
	}
	const marker = "the end" // arrives after everything that the server has sent
	if _, err := conn.WriteTo([]byte(marker), conn.LocalAddr()); err != nil {
		t.Fatal(err)
	}
	buffer := make([]byte, 4096)
	for message := ""; message != marker; {
		n, err := conn.Read(buffer)
		if err != nil {
			t.Fatalf("notification socket: %v", err)
		}
		if message = string(buffer[:n]); strings.Contains(message, "READY=1") {
			t.Errorf("notified %q", message)
		}
	}
	if s.Log().Contains(harness.ReadyMessage) {
		t.Errorf("said %q", harness.ReadyMessage)
	}
}

func TestDaemon_EveryLogLineIsOneJSONObject(t *testing.T) {
	t.Parallel()
	s := harness.Start(t, harness.Options{})
	harness.Serves(t, s)
	if err := s.Client(t).Close(); err != nil {
		t.Fatal(err)
	}
	s.Terminate(t)
	for _, line := range s.Log().Lines() {
		var entry struct{ Level, TS, Caller, Msg string }
		if err := json.Unmarshal([]byte(line), &entry); err != nil {
			t.Errorf("%v in %s", err, line)
			continue
		}
		if _, err := time.Parse("2006-01-02T15:04:05.999999Z0700", entry.TS); err != nil {
			t.Errorf("%v in %s", err, line)
		}
		if entry.Level == "" || entry.Caller == "" || entry.Msg == "" {
			t.Errorf("level, caller or msg is missing in %s", line)
		}
		bad := entry.Level == "error" || entry.Level == "fatal" || entry.Level == "panic"
		if bad && !harness.EtcdStandsIn() { // etcd does, when it stops
			t.Errorf("normal operation logs at %s: %s", entry.Level, line)
		}
	}
	for _, msg := range []string{
		harness.ReadyMessage, "serving client traffic insecurely; this is strongly discouraged!",
	} {
		if !s.Log().Contains(msg) {
			t.Errorf("no log line says %q", msg)
		}
	}
	for _, setting := range []string{`"snapshot-catchup-entries":5000`, `"data-dir":"` + s.Dir + `"`} {
		if !s.Log().Contains(setting) {
			t.Errorf("no start-up line lists %s", setting)
		}
	}
}

func TestDaemon_BlockedLogPipeDoesNotStopService(t *testing.T) {
	t.Parallel()
	harness.TroupeOnly(t, "etcd waits for whoever reads its log")
	debug := "http://" + harness.FreeAddress(t)
	s := harness.Start(t, harness.Options{
		Args: []string{"--log-level=debug", "--warning-unary-request-duration=1ns", "--unsafe-no-fsync",
			"--debug-listen-urls", debug},
		SmallPipe: true,
	})
	client := s.Client(t)
	ctx := harness.Context(t, limit)
	resume := s.Log().Stall()
	defer resume()
	before := s.Log().Bytes()
	// Each change of the level logs a line of over 100 bytes, without a rate limit. This fills pipe and reader 3 times.
	for range 3 * 2 * harness.SmallPipeBytes / 100 {
		setLogLevel(t, debug, "debug")
	}
	for range 100 { // the first ones are logged as slow
		if _, err := client.Put(ctx, strings.Repeat("k", 100), "v"); err != nil {
			t.Fatalf("put while nobody reads the log: %v", err)
		}
	}
	resume()
	harness.Eventually(t, limit, "the log goes on", func() error {
		if n := s.Log().Bytes() - before; n < 2*harness.SmallPipeBytes {
			return fmt.Errorf("%d bytes were logged, less than pipe and reader hold, so nothing was blocked", n)
		}
		if !s.Log().Contains("etcdserverpb.KV/Put") {
			return errors.New("no put was logged")
		}
		return nil
	})
	harness.Serves(t, s)
}

func setLogLevel(t *testing.T, debugURL, level string) {
	t.Helper()
	request, err := http.NewRequestWithContext(harness.Context(t, limit), http.MethodPut, debugURL+"/debug/loglevel",
		strings.NewReader(level))
	if err != nil {
		t.Fatal(err)
	}
	r, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	if body, err := io.ReadAll(r.Body); err != nil || r.StatusCode != http.StatusOK {
		t.Fatalf("set the log level: %s %s, %v", r.Status, body, err)
	}
}

// Go's monitor thread is the one that matters, and no code of the program ever runs on it.
func TestDaemon_EveryThreadSleepsWithCoarseTimers(t *testing.T) {
	t.Parallel()
	harness.TroupeOnly(t, "etcd leaves its timers alone")
	if own, err := os.ReadFile("/proc/self/timerslack_ns"); err != nil || string(own) != "50000\n" {
		t.Skipf("the timer slack of this test is %q, %v; what is not the default the daemon keeps", own, err)
	}
	s := harness.Start(t, harness.Options{})
	pid := s.Pid()
	if builtWithCgo(t) { // such a daemon cannot reach all its threads
		if !s.Log().Contains(`"not-coarsened":"` + syscall.ENOTSUP.Error()) {
			t.Error("the daemon does not log that it has tried to set the timer slack")
		}
		pid = startTimerCodeWithoutCgo(t)
	}
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
	if err != nil {
		t.Fatal(err)
	}
	seen := 0
	for _, thread := range threads {
		text, err := os.ReadFile("/proc/" + thread.Name() + "/timerslack_ns")
		if err != nil { // it has ended, or only a privileged user may read it
			continue
		}
		if seen++; string(text) != "300000\n" {
			t.Errorf("thread %s has a timer slack of %q ns, want 300000", thread.Name(), text)
		}
	}
	if seen == 0 {
		t.Skip("the timer slack of another process cannot be read here")
	}
}
