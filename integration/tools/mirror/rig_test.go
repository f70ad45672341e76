//go:build slow

package mirror

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

const waitTimeout = time.Minute

var quickArgs = []string{"--bcrypt-cost=4", "--heartbeat-interval=20", "--election-timeout=200"}

func TestMain(m *testing.M) { harness.Main(m) }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type pairs map[string]string

// store is a member with a client.
type store struct {
	*harness.Server
	client *clientv3.Client
}

func startStore(t testing.TB, kind harness.Kind, args ...string) store {
	s := harness.Start(t, harness.Options{Kind: kind, Args: slices.Concat(quickArgs, args)})
	return store{s, s.Client(t)}
}

func twoStores(t *testing.T) (source, destination store) {
	t.Parallel()
	return startStore(t, harness.Troupe), startStore(t, harness.Troupe)
}

// do commits a transaction, and returns its revision.
func (s store) do(t testing.TB, ops ...clientv3.Op) int64 {
	t.Helper()
	r, err := s.client.Txn(harness.Context(t, waitTimeout)).Then(ops...).Commit()
	must(t, err)
	return r.Header.Revision
}

func (s store) put(t testing.TB, p pairs) int64 {
	t.Helper()
	var ops []clientv3.Op
	for key, value := range p {
		ops = append(ops, clientv3.OpPut(key, value))
	}
	return s.do(t, ops...)
}

func (s store) get(t testing.TB, prefix string, opts ...clientv3.OpOption) (r *clientv3.GetResponse) {
	clustertest.Retry(t, "a read", func(ctx context.Context) (err error) {
		r, err = s.client.Get(ctx, prefix, append(opts, clientv3.WithPrefix())...)
		return err
	})
	return r
}

const checkpointPrefix = "__troupe_mirror:"

// read returns the keys without the prefix, and no checkpoint.
func (s store) read(t testing.TB, prefix string) pairs {
	found := pairs{}
	for _, kv := range s.get(t, prefix).Kvs {
		if key := string(kv.Key); !strings.HasPrefix(key, checkpointPrefix) {
			found[strings.TrimPrefix(key, prefix)] = string(kv.Value)
		}
	}
	return found
}

func differ(got, want pairs) error {
	if !maps.Equal(got, want) {
		return fmt.Errorf("got  %.20q\nwant %.20q", got, want)
	}
	return nil
}

func (s store) holds(t *testing.T, want pairs) {
	t.Helper()
	must(t, differ(s.read(t, ""), want))
}

func (s store) await(t *testing.T, want pairs) {
	t.Helper()
	harness.Eventually(t, waitTimeout, "the copy", func() error { return differ(s.read(t, ""), want) })
}

// wipe restarts the member without its data.
func (s store) wipe(t *testing.T) {
	s.Kill(t)
	must(t, os.RemoveAll(s.Dir))
	s.Start(t)
}

// process is a running mirror.
type process struct {
	*exec.Cmd
	log string
}

func startMirror(t testing.TB, from, to string, flags ...string) process {
	return startProgram(t, harness.TroupeCtlPath(t), from, to, flags...)
}

func startProgram(t testing.TB, program, from, to string, flags ...string) process {
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	must(t, err)
	defer log.Close()
	args := append([]string{"make-mirror", "--command-timeout=60s", "--endpoints", from, to}, flags...)
	p := process{exec.CommandContext(harness.Context(t, 8*waitTimeout), program, args...), log.Name()}
	p.Env = []string{}
	p.Stdout, p.Stderr = log, log
	must(t, p.Start())
	t.Cleanup(func() {
		p.kill()
		if t.Failed() || testing.Verbose() {
			t.Logf("%q:\n%s", flags, p.output(t))
		}
	})
	return p
}

func (p process) kill() {
	_ = p.Process.Kill() // it may have ended
	_ = p.Wait()
}

func (p process) output(t testing.TB) string {
	text, err := os.ReadFile(p.log)
	must(t, err)
	return string(text)
}

func (p process) says(t testing.TB, pattern string) {
	t.Helper()
	harness.Eventually(t, waitTimeout, "the mirror's output", func() error {
		if !regexp.MustCompile(pattern).MatchString(p.output(t)) {
			return fmt.Errorf("nothing matches %s", pattern)
		}
		return nil
	})
}

func (p process) exits(t *testing.T, status int, pattern string) {
	t.Helper()
	defer time.AfterFunc(waitTimeout, func() { _ = p.Process.Kill() }).Stop()
	var err error
	if p.ProcessState == nil {
		err = p.Wait()
	}
	if p.ProcessState.ExitCode() != status || !regexp.MustCompile(pattern).MatchString(p.output(t)) {
		t.Fatalf("want status %d and %s, got %v", status, pattern, err)
	}
}
