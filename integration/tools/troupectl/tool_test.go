//go:build slow

package troupectl

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"troupe/integration/harness"
)

const waitTimeout = time.Minute

// tool is troupectl or etcdctl with its environment.
type tool struct {
	path, stdin string
	env         []string
}

func troupectl(t *testing.T, endpoints ...string) tool {
	return tool{path: harness.TroupeCtlPath(t), env: []string{
		"ETCDCTL_ENDPOINTS=" + strings.Join(endpoints, ","), "ETCDCTL_DIAL_TIMEOUT=60s", "ETCDCTL_COMMAND_TIMEOUT=60s",
	}}
}

func (c tool) with(env ...string) tool {
	c.env = slices.Concat(c.env, env)
	return c
}

func (c tool) run(t *testing.T, args ...string) harness.Output {
	t.Helper()
	return harness.Run(t, harness.Command{Program: c.path, Args: args, Env: c.env, Stdin: c.stdin})
}

func (c tool) ok(t *testing.T, args ...string) string {
	t.Helper()
	out := c.run(t, args...)
	if out.Code != 0 {
		t.Fatalf("%s %q: %+v", filepath.Base(c.path), args, out)
	}
	return out.Stdout
}

// fails requires an error message that contains want, and neither a password nor a log line.
func (c tool) fails(t *testing.T, want string, args ...string) {
	t.Helper()
	must(t, checkFailure(c.run(t, args...), want))
}

// diagnoses is fails for a command that has to time out. It doubles the timeouts until the member has had time to
// notice the problem and to answer.
func (c tool) diagnoses(t *testing.T, want string, args ...string) {
	t.Helper()
	timeout := 100 * time.Millisecond
	harness.Eventually(t, waitTimeout, "the diagnosis", func() error {
		timeout *= 2
		limited := c.with("ETCDCTL_DIAL_TIMEOUT="+timeout.String(), "ETCDCTL_COMMAND_TIMEOUT="+timeout.String())
		return checkFailure(limited.run(t, args...), want)
	})
}

var noise = regexp.MustCompile(`secret|"level"|rpc error|goroutine `)

func checkFailure(out harness.Output, want string) error {
	if out.Code != 1 || !strings.HasPrefix(out.Stderr, "Error: ") || !strings.Contains(out.Stderr, want) ||
		noise.MatchString(out.Stdout+out.Stderr) {
		return fmt.Errorf("want a clean error with %q, got %+v", want, out)
	}
	return nil
}

// transcript collects the output of a running process.
type transcript struct {
	mu   sync.Mutex
	text strings.Builder
}

func (s *transcript) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(p)
}

func (s *transcript) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}

func (s *transcript) has(want string) error {
	if got := s.String(); !strings.Contains(got, want) {
		return fmt.Errorf("no %q in %q", want, got)
	}
	return nil
}

func (s *transcript) await(t *testing.T, want string) {
	t.Helper()
	harness.Eventually(t, waitTimeout, "the output", func() error { return s.has(want) })
}

type process struct {
	*exec.Cmd
	out, err transcript
}

func (c tool) command(t *testing.T, args ...string) *process {
	p := &process{Cmd: exec.CommandContext(harness.Context(t, 5*waitTimeout), c.path, args...)}
	p.Env, p.Stdout, p.Stderr = c.env, &p.out, &p.err
	p.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // away from the terminal of go test
	t.Cleanup(func() {
		if p.exitCode(); t.Failed() {
			t.Logf("%q: %s", args, &p.err)
		}
	})
	return p
}

func (c tool) start(t *testing.T, args ...string) *process {
	p := c.command(t, args...)
	must(t, p.Start())
	return p
}

func (p *process) exitCode() int {
	_ = p.Wait() // the state tells
	return p.ProcessState.ExitCode()
}

func single(t *testing.T, kind harness.Kind) *harness.Server {
	return harness.Start(t, harness.Options{
		Kind: kind, Args: []string{"--bcrypt-cost=4", "--heartbeat-interval=20", "--election-timeout=200"},
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("got  %#v\nwant %#v", got, want)
	}
}

func matches(t *testing.T, got, pattern string) {
	t.Helper()
	if !regexp.MustCompile(pattern).MatchString(got) {
		t.Fatalf("%q does not match %s", got, pattern)
	}
}
