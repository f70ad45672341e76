package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"troupe/cmd/node"
)

func TestSystemd_DoesNotRetryAPortInUse(t *testing.T) {
	inUse := fmt.Errorf("listen: %w", node.PortServedError{})
	unit, err := os.ReadFile("../packaging/troupe.service")
	manager := systemd{"socket"}
	want := fmt.Sprintf("\nRestartPreventExitStatus=%d\n", manager.exitStatus(inUse, true))
	if err != nil || !strings.Contains(string(unit), want) {
		t.Errorf("the unit lacks %q: %v", want, err)
	}
	if manager.exitStatus(syscall.EADDRNOTAVAIL, true) != exitFailure {
		t.Error("an address that the machine does not have yet must be retried")
	}
	if manager.exitStatus(syscall.EADDRINUSE, true) != exitFailure {
		t.Error("a port on which no other process listens must be retried")
	}
	if (systemd{}).exitStatus(inUse, true) != exitFailure {
		t.Error("without systemd the status must be etcd's")
	}
}

func TestSystemd_RetriesForAMemberWithDataUnlessEtcdIsInstalled(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	if err := os.MkdirAll(dir+"/member/snap", 0o700); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		file string
		want int
	}{{"other", exitPortInUse}, {"member/snap/db", exitFailure}, {"etcd", exitPortInUse}} {
		err := os.WriteFile(dir+"/"+step.file, nil, 0o700)
		got := systemd{"socket"}.exitStatus(node.PortServedError{}, mayDisplaceEtcd(dir))
		if err != nil || got != step.want {
			t.Errorf("with %s: status %d, %v", step.file, got, err)
		}
	}
}

func TestSystemd_NamesTheSandbox(t *testing.T) {
	for text, want := range map[string]string{
		"/srv is on a read-only file system":      "ReadWritePaths=",
		"open /home/a/tls.key: permission denied": "ProtectHome=",
		"/root: permission denied":                "ProtectHome=",
		"open /etc/root/key: permission denied":   "",
		"open /root-ca.crt: permission denied":    "",
	} {
		cause := errors.New(text)
		got := systemd{"socket"}.explain(cause)
		if !errors.Is(got, cause) || !strings.Contains(got.Error(), want) || (want == "") != (got.Error() == text) {
			t.Errorf("got %q, want %q", got, want)
		}
		if got := (systemd{}).explain(cause); got.Error() != text {
			t.Errorf("without systemd: %q", got)
		}
	}
}

func TestSystemd_Status(t *testing.T) {
	t.Chdir(t.TempDir()) // the path of a socket must be short
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: "notify", Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	for range 5 { // a status may be dropped
		systemd{"notify"}.showWaiting("waiting for m2\nREADY=1" + strings.Repeat("x", 8000))
	}
	if err := conn.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	buffer := make([]byte, 4096)
	n, err := conn.Read(buffer)
	got := string(buffer[:n])
	if err != nil || n == len(buffer) || !strings.HasPrefix(got, "STATUS=waiting for m2") || strings.Contains(got, "\n") {
		t.Errorf("got %d bytes, %.50q, %v", n, got, err)
	}
}
