//go:build slow

package membership

import (
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// systemd restarts a Type=notify service that exits before READY=1, even with status 0.
func TestRemovedWhileDown_NotifiesSystemd(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	socket := filepath.Join(t.TempDir(), "n")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	c := start(t, 3, noStrictCheck)
	m := c.Others(c.Leader(t))[0]
	m.Kill(t)
	c.Remove(t, m)
	m.SetEnv("NOTIFY_SOCKET=" + socket)
	m.Launch(t)
	wantRemoved(t, m)

	if err := conn.SetReadDeadline(time.Now().Add(clustertest.Timeout)); err != nil {
		t.Fatal(err)
	}
	buffer := make([]byte, 4096)
	n, err := conn.Read(buffer)
	for err == nil && strings.HasPrefix(string(buffer[:n]), "STATUS=") { // the start is slow
		n, err = conn.Read(buffer)
	}
	if err != nil {
		t.Fatalf("no notification: %v", err)
	}
	if got := string(buffer[:n]); !strings.HasPrefix(got, "READY=1\nSTATUS=") || !strings.Contains(got, "removed") {
		t.Errorf("notified %q", got)
	}
}
