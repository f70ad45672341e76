//go:build long

package packaging

import (
	"bytes"
	"debug/buildinfo"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"troupe/cmd/node"
	"troupe/integration/harness"
)

var releaseDir = flag.String("release.dir", "", "absolute path of a release of this commit, to install and run")

// artifact returns the path of a file of the release, and skips the test if there is no release.
func artifact(t *testing.T, name string) string {
	t.Helper()
	if *releaseDir == "" {
		t.Skip("needs -release.dir; run `just release && just campaign release-test`")
	}
	return filepath.Join(*releaseDir, strings.NewReplacer("VERSION", node.Version, "ARCH", runtime.GOARCH).Replace(name))
}

// command is the beginning of a command line.
type command []string

func (c command) with(args ...string) command { return slices.Concat(c, args) }

func (c command) run(t *testing.T, args ...string) string {
	t.Helper()
	return run(t, c.with(args...)...)
}

// serve starts the members outside the checkout and waits for their readiness notifications, as systemd does.
func serve(t *testing.T, members ...command) (stop func()) {
	t.Helper()
	// An abstract socket is reachable from any root directory.
	socket, err := net.ListenPacket("unixgram", "@troupe-notify-"+harness.FreeAddress(t))
	must(t, err)
	defer func() { must(t, socket.Close()) }()
	dir := t.TempDir()
	var processes []*exec.Cmd
	stop = sync.OnceFunc(func() {
		for _, cmd := range processes {
			cmd.Process.Signal(syscall.SIGTERM)
			kill := time.AfterFunc(timeout, func() { cmd.Process.Signal(syscall.SIGKILL) })
			if err := cmd.Wait(); err != nil || t.Failed() {
				t.Errorf("%s: %v\n%s", cmd, err, cmd.Stderr)
			}
			kill.Stop()
		}
	})
	t.Cleanup(stop)
	for _, m := range members {
		cmd := exec.Command(m[0], m[1:]...)
		cmd.Dir, cmd.Stderr = dir, new(bytes.Buffer)
		cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "NOTIFY_SOCKET=" + socket.LocalAddr().String()}
		must(t, cmd.Start())
		processes = append(processes, cmd)
	}
	must(t, socket.SetReadDeadline(time.Now().Add(timeout)))
	for ready := 0; ready < len(members); {
		message := make([]byte, 256)
		n, _, err := socket.ReadFrom(message)
		must(t, err)
		if strings.HasPrefix(string(message[:n]), "READY=1") {
			ready++
		}
	}
	return stop
}

func threeURLs(t *testing.T) (urls []string) {
	for range 3 {
		urls = append(urls, "http://"+harness.FreeAddress(t))
	}
	return urls
}

func checkVersions(t *testing.T, server, ctl command) {
	t.Helper()
	commit := run(t, "git", "rev-parse", "HEAD")[:7]
	out := server.run(t, "--version")
	contains(t, out, "etcd Version: "+node.CompatibleVersion+"\nGit SHA: "+commit)
	contains(t, out, "troupe Version: "+node.Version)
	contains(t, ctl.run(t, "--version"), node.Version+" (commit "+commit)
}

func put(t *testing.T, ctl command, url string) {
	t.Helper()
	ctl.run(t, "--endpoints", url, "--command-timeout=1m", "put", "greeting", "hello")
}

func get(t *testing.T, ctl command, urls ...string) {
	t.Helper()
	for _, url := range urls {
		contains(t, ctl.run(t, "--endpoints", url, "--command-timeout=1m", "get", "greeting"), "hello")
	}
}

// checkCluster writes to one of three members and reads from all.
func checkCluster(t *testing.T, server, ctl command) {
	t.Helper()
	checkVersions(t, server, ctl)
	clients, peers := threeURLs(t), threeURLs(t)
	var members []command
	for i := range clients {
		members = append(members, server.with("--name", fmt.Sprint("m", i),
			"--listen-client-urls", clients[i], "--advertise-client-urls", clients[i],
			"--listen-peer-urls", peers[i], "--initial-advertise-peer-urls", peers[i],
			"--initial-cluster", fmt.Sprintf("m0=%s,m1=%s,m2=%s", peers[0], peers[1], peers[2])))
	}
	serve(t, members...)
	put(t, ctl, clients[0])
	get(t, ctl, clients...)
}

func TestInstall_Archives(t *testing.T) {
	sums := artifact(t, "SHA256SUMS")
	run(t, "env", "-C", *releaseDir, "sha256sum", "--check", "--strict", sums)
	dir := t.TempDir()
	for _, m := range regexp.MustCompile(`(troupe-\S+-(\w+)-(\w+))\.tar\.gz`).FindAllStringSubmatch(read(t, sums), -1) {
		run(t, "tar", "-xzf", artifact(t, m[0]), "-C", dir)
		for _, program := range []string{"troupe", "troupectl"} {
			info, err := buildinfo.ReadFile(filepath.Join(dir, m[1], program))
			must(t, err)
			for _, setting := range []string{"CGO_ENABLED=0", "GOOS=" + m[2], "GOARCH=" + m[3]} {
				contains(t, info.String(), setting)
			}
		}
	}
	dir = filepath.Join(dir, "troupe-"+node.Version+"-linux-"+runtime.GOARCH)
	checkLinks(t, dir)
	checkCluster(t, command{dir + "/troupe"}, command{dir + "/troupectl"})
}

func TestInstall_FromSource(t *testing.T) {
	if *releaseDir == "" {
		t.Skip("compiles for minutes; runs with -release.dir")
	}
	root, err := harness.ModuleRoot()
	must(t, err)
	clone, bin := t.TempDir(), t.TempDir()
	run(t, "git", "clone", "--quiet", "file://"+root, clone)
	install := exec.CommandContext(t.Context(), "go", "install", "./cmd/...")
	// Go's default, which the environment may have turned off.
	install.Env = append(os.Environ(), "GOBIN="+bin, "GOFLAGS="+os.Getenv("GOFLAGS")+" -buildvcs=auto")
	install.Dir = clone
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("go install: %v\n%s", err, out)
	}
	must(t, os.RemoveAll(clone))
	checkCluster(t, command{bin + "/troupe"}, command{bin + "/troupectl"})
}
