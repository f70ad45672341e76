package sockets

import (
	"net"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"

	"troupe/cmd/node/internal/config"
)

func TestListen_PortInUseNamesFlagAndAddress(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	cfg := config.Default()
	cfg.ListenPeerURLs = config.MustURLs("http://127.0.0.1:0")
	cfg.ListenClientURLs = config.MustURLs("http://" + taken.Addr().String())
	names := func(flag string) {
		t.Helper()
		_, err := Listen(&cfg)
		if err == nil {
			t.Fatal("two listeners on one port")
		}
		for _, want := range []string{flag, taken.Addr().String()} {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("error %q does not name %q", err, want)
			}
		}
	}
	names("--listen-client-urls")
	cfg.ListenClientURLs, cfg.ListenDebugURLs = config.MustURLs("http://127.0.0.1:0"), cfg.ListenClientURLs
	names("--debug-listen-urls")
}

func TestListen_SocketFileOfAKilledProcessIsReplacedALiveOneIsNot(t *testing.T) {
	t.Chdir(t.TempDir()) // a socket's path has at most 104 bytes on macOS
	u := &url.URL{Scheme: "unix", Path: "client.sock"}
	first, err := listenOn(u, net.ListenConfig{})
	if err != nil {
		t.Fatal(err)
	}
	if second, err := listenOn(u, net.ListenConfig{}); err == nil {
		second.Close()
		t.Error("a live socket was taken over")
	}
	first.(*net.UnixListener).SetUnlinkOnClose(false)
	first.Close()
	again, err := listenOn(u, net.ListenConfig{})
	if err != nil {
		t.Fatalf("stale socket: %v", err)
	}
	again.Close()
}

func TestListen_PlainAndTLSShareOnlyTheSameAddress(t *testing.T) {
	dir, cfg := t.TempDir(), config.Default()
	t.Chdir(dir)
	cfg.ListenPeerURLs = config.MustURLs("unixs://peer:1")
	cfg.ListenClientURLs = config.MustURLs("https://127.0.0.1:0,unixs://./a,unix://./b,http://127.0.0.1:0")
	l, err := Listen(&cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	var got [][2]bool
	for _, s := range slices.Concat(l.Peers, l.Clients) {
		got = append(got, [2]bool{s.Plain, s.Secure})
	}
	if want := [][2]bool{{false, true}, {true, true}, {false, true}, {true, false}}; !slices.Equal(got, want) {
		t.Errorf("plaintext and TLS of each socket: %v, want %v", got, want)
	}
}

func TestListen_ReplacesAFileOnlyIfItIsEmpty(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, content := range map[string]string{"empty": "", "full": "data"} {
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		s, err := listenOn(&url.URL{Scheme: "unix", Path: name}, net.ListenConfig{})
		if err == nil {
			_ = s.Close()
		}
		left, _ := os.ReadFile(name)
		if (err == nil) != (content == "") || string(left) != content {
			t.Errorf("%s file: %v, and %q is left", name, err, left)
		}
	}
}
