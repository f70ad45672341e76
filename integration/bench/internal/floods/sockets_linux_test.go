//go:build long

package floods

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"troupe/integration/harness"
)

// startSlowSockets gives each watcher a backlog of 4 MB, which a socket could take whole.
func startSlowSockets(ctx context.Context, t *testing.T, server *harness.Server, count int) {
	if count == 0 {
		return
	}
	const puts = 40
	client, value := server.Client(t), strings.Repeat("v", 100_000)
	var last int64
	for range puts {
		put, err := client.Put(ctx, "watched", value)
		must(t, err)
		last = put.Header.Revision
	}
	for range count {
		startSlowSocket(ctx, t, server, last-puts+1)
	}
}

// startSlowSocket watches all keys over JSON, which has no flow control but the socket's. It reads fast at first, so
// that the kernel's buffers grow, and then 20 KiB a second.
func startSlowSocket(ctx context.Context, t *testing.T, server *harness.Server, from int64) {
	create := fmt.Sprintf(`{"create_request": {"key": "AA==", "range_end": "AA==", "start_revision": %d}}`, from)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+server.Endpoint()+"/v3/watch",
		strings.NewReader(create))
	must(t, err)
	response, err := new(http.Transport).RoundTrip(request)
	must(t, err)
	t.Cleanup(func() { response.Body.Close() })
	if response.StatusCode != http.StatusOK {
		t.Fatalf("a watch: %s", response.Status)
	}
	_, err = io.CopyN(io.Discard, response.Body, 256<<10)
	must(t, err)
	go func() {
		for err == nil {
			time.Sleep(time.Second)
			_, err = io.CopyN(io.Discard, response.Body, 20<<10)
		}
	}()
}

// chargePeaks has the highest values in the memory.stat of a cgroup of version 2. With version 1 it stays empty.
type chargePeaks struct {
	path  string
	bytes map[string]int64
}

func newChargePeaks(server *harness.Server) chargePeaks {
	groups, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", server.Pid()))
	_, group, _ := strings.Cut(string(groups), "0::")
	return chargePeaks{filepath.Join("/sys/fs/cgroup", strings.TrimSpace(group), "memory.stat"), map[string]int64{}}
}

func (c chargePeaks) sample() {
	stat, _ := os.ReadFile(c.path)
	for line := range strings.Lines(string(stat)) {
		var name string
		var bytes int64
		_, _ = fmt.Sscan(line, &name, &bytes)
		c.bytes[name] = max(c.bytes[name], bytes)
	}
}

func (c chargePeaks) log(t *testing.T) {
	if len(c.bytes) > 0 {
		t.Logf("peaks in cgroup v2: sockets %d MiB, huge pages %d, kernel %d",
			c.bytes["sock"]>>20, c.bytes["anon_thp"]>>20, c.bytes["kernel"]>>20)
	}
}
