package embedded_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"runtime"
	"runtime/metrics"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/goleak"
	"go.uber.org/zap"

	"troupe/cmd/embedded"
	"troupe/cmd/node"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func deadline(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func start(t *testing.T, o embedded.Options) *embedded.Cluster {
	t.Helper()
	c, err := embedded.Start(deadline(t), o)
	must(t, err)
	t.Cleanup(func() { must(t, c.Close()) })
	return c
}

// call repeats a request on one member while an election makes it fail.
func call(t *testing.T, m *embedded.Member, op clientv3.Op) clientv3.OpResponse {
	t.Helper()
	client, err := clientv3.New(clientv3.Config{Endpoints: m.Endpoints(), Logger: zap.NewNop()})
	must(t, err)
	defer client.Close()
	for ctx := deadline(t); ; time.Sleep(20 * time.Millisecond) {
		r, err := client.Do(ctx, op)
		if err == nil || ctx.Err() != nil {
			must(t, err)
			return r
		}
	}
}

func wantKey(t *testing.T, m *embedded.Member, key string) {
	t.Helper()
	if call(t, m, clientv3.OpGet(key)).Get().Count != 1 {
		t.Errorf("%s lacks the key %q", m.Name(), key)
	}
}

func TestMember_RestartsWithItsDataAndPorts(t *testing.T) {
	t.Parallel()
	c := start(t, embedded.Options{Members: 3})
	m := c.Members[0]
	call(t, m, clientv3.OpPut("before", "v"))
	must(t, m.Stop())
	if conn, err := net.Dial("tcp", strings.TrimPrefix(m.Endpoints()[0], "http://")); err == nil {
		conn.Close()
		t.Error("a stopped member accepts connections")
	}
	call(t, c.Members[1], clientv3.OpPut("meanwhile", "v"))
	must(t, m.Start(deadline(t)))
	wantKey(t, m, "before")
	wantKey(t, m, "meanwhile")

	must(t, c.Close())
	if err := m.Start(deadline(t)); err == nil {
		t.Error("a member of a closed cluster started")
	}
}

func TestStart_ReopensASingleMemberButNoCluster(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := start(t, embedded.Options{Dir: dir})
	call(t, c.Members[0], clientv3.OpPut("kept", "v"))
	must(t, c.Close())
	if _, err := embedded.Start(deadline(t), embedded.Options{Dir: dir, Members: 3}); err == nil ||
		!strings.Contains(err.Error(), "earlier cluster") {
		t.Errorf("three members on a used directory: %v", err)
	}
	wantKey(t, start(t, embedded.Options{Dir: dir}).Members[0], "kept")
}

func TestStart_LeavesTheCollectorAlone(t *testing.T) {
	t.Setenv("GOGC", "")
	read := func() [2]uint64 {
		runtime.GC()
		s := []metrics.Sample{{Name: "/gc/gogc:percent"}, {Name: "/gc/gomemlimit:bytes"}}
		metrics.Read(s)
		return [2]uint64{s[0].Value.Uint64(), s[1].Value.Uint64()}
	}
	before := read()
	start(t, embedded.Options{})
	if running := read(); running != before {
		t.Errorf("GC percent and memory limit went from %v to %v", before, running)
	}
}

func TestStart_FailsWithTheCauseAndLeavesNothing(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer taken.Close()
	for want, o := range map[string]embedded.Options{
		"must not be negative":     {Members: -1},
		"m1: --heartbeat-interval": {Configure: func(c *node.Config) { c.Heartbeat = 0 }},
		"m2: --listen-client-urls": {Members: 2, Configure: func(c *node.Config) {
			if c.Name == "m2" {
				c.ListenClientURLs = []url.URL{{Scheme: "http", Host: taken.Addr().String()}}
			}
		}},
	} {
		t.Run(want, func(t *testing.T) {
			tmp := t.TempDir()
			t.Setenv("TMPDIR", tmp)
			_, err := embedded.Start(deadline(t), o)
			if err == nil || !strings.Contains(err.Error(), want) || errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("got %v, want %q", err, want)
			}
			if left, _ := os.ReadDir(tmp); len(left) > 0 {
				t.Errorf("left %v behind", left)
			}
		})
	}
}

func TestStart_SaysWhatEachMemberWaitsFor(t *testing.T) {
	// Each member would found a cluster with one that does not exist.
	o := embedded.Options{Members: 2, Configure: func(c *node.Config) {
		c.InitialClusterState = "auto"
		c.InitialCluster = fmt.Sprintf("%s=%s,peer-of-%[1]s=unix://absent:0", c.Name, &c.AdvertisePeerURLs[0])
	}}
	for timeout := 200 * time.Millisecond; ; timeout *= 2 { // a slow machine has not asked for that one yet
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		_, err := embedded.Start(ctx, o)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) || timeout > time.Minute {
			t.Fatalf("after %v: %v", timeout, err)
		}
		if strings.Contains(err.Error(), "for peer-of-m1") && strings.Contains(err.Error(), "for peer-of-m2") {
			return
		}
	}
}

func TestManual_ShowsTheExample(t *testing.T) {
	page, err := os.ReadFile("../../docs/clients.md")
	must(t, err)
	source, err := os.ReadFile("example_test.go")
	must(t, err)
	_, section, _ := strings.Cut(string(page), "\n## Embedding\n")
	_, block, _ := strings.Cut(section, "```go\n")
	block, _, _ = strings.Cut(block, "```")
	if block == "" || !strings.Contains(string(source), block) {
		t.Errorf("example_test.go does not contain the manual's example:\n%s", block)
	}
}
