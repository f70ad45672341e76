package sshhost

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"
	"time"
)

// localShell stands for sshd. Like a real host, the shell outlives a killed ssh. It believes that it is not root.
const localShell = `printf '%s\n' "$@" >"$dir/arguments"
echo 'Authorized use only' >&2
head -c 10000 /dev/zero
printf 'Welcome,\nand no line break'
exec 3<&0
PATH=$dir:$PATH env EUID=1000 bash <&3 &
wait $!`

const willingSudo = `[ "$1" = -n ] && shift && exec "$@"`

// stub is a host on this machine.
type stub struct {
	Dialer
	dir string
}

func newStub(t *testing.T, ssh, sudo string) stub {
	dir := t.TempDir()
	// While a fork holds a program open for writing, nobody can run it.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	for name, script := range map[string]string{"ssh": ssh, "sudo": sudo} {
		must(t, os.WriteFile(dir+"/"+name, []byte("#!/bin/sh\ndir=${0%/*}\n"+script+"\n"), 0o700))
	}
	return stub{Dialer{Program: dir + "/ssh", LockFile: dir + "/lock"}, dir}
}

func (h stub) open(t *testing.T) *Session {
	t.Helper()
	s, err := h.Open(t.Context(), "h1")
	must(t, err)
	t.Cleanup(func() {
		s.Close()
		await(t, func() bool { return !exists(h.LockFile + ".files") })
	})
	return s
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err, kind error, texts ...string) {
	t.Helper()
	if err == nil || kind != nil && !errors.Is(err, kind) {
		t.Fatalf("got %v, want an error (%v)", err, kind)
	}
	for _, text := range texts {
		if !strings.Contains(err.Error(), text) {
			t.Errorf("%q is missing from: %v", text, err)
		}
	}
}

func await(t *testing.T, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !condition(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Error("the condition never held")
			return
		}
	}
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

func noise(size int) []byte {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(data) // it cannot fail
	return data
}

func TestRun_KeepsArgumentsAsText(t *testing.T) {
	t.Parallel()
	h := newStub(t, localShell, willingSudo)
	args := []string{"", "a b", "$(touch " + h.dir + "/ran)", "`x`;'\"", `\n\x41\c%s`,
		"two\nlines\n", "*", "-n", "=", "é\xff\x01"}
	out, err := h.open(t).Run(t.Context(), Command{Script: `printf '%s\0' "$@"`, Args: args})
	must(t, err)
	if got := strings.Split(string(out.Stdout), "\x00"); !slices.Equal(got, append(args, "")) || exists(h.dir+"/ran") {
		t.Errorf("got %q, want %q", got, args)
	}
}

func TestRun_CarriesInputOutputsAndStatus(t *testing.T) {
	t.Parallel()
	s := newStub(t, localShell, willingSudo).open(t)
	input := append(noise(2*chunkSize+1), "\ntroupe-apply done 0 0 0\nrun =false\n"...)
	out, err := s.Run(t.Context(), Command{Script: `cat; printf 'bad\033[2J' >&2; exit 3`, Stdin: input})
	wantError(t, err, nil, "h1: exit status 3 (bad [2J)")
	if exit, ok := errors.AsType[*ExitError](err); !ok || exit.Status != 3 || !bytes.Equal(out.Stdout, input) {
		t.Errorf("got %v, and %d of %d bytes", err, len(out.Stdout), len(input))
	}

	_, err = s.Run(t.Context(), Command{Script: "false | true; true", Stdin: input})
	wantError(t, err, nil, "exit status 1")
	_, err = s.Run(t.Context(), Command{Script: "true", Args: []string{"a\x00b"}})
	wantError(t, err, nil, "NUL")
	out, err = s.Run(t.Context(), Command{Script: "cat; umask; pwd"})
	if err != nil || string(out.Stdout) != "0022\n/\n" {
		t.Errorf("got %q and %v", out.Stdout, err)
	}
}

func TestOpen_NeverMakesAnOptionOfAHost(t *testing.T) {
	t.Parallel()
	h := newStub(t, localShell, willingSudo)
	for _, host := range []string{"", "-oProxyCommand=x", "a b", "a\n", "$(x)", "root@h1", "ssh://h1"} {
		_, err := h.Open(t.Context(), host)
		wantError(t, err, ErrBadName)
	}
	if exists(h.dir + "/arguments") {
		t.Fatal("ssh has run")
	}
	for _, host := range []string{"db-1.example", "192.0.2.1", "::1", "fe80::1%eth0"} {
		s, err := h.Open(t.Context(), host)
		must(t, err)
		s.Close()
		if got, _ := os.ReadFile(h.dir + "/arguments"); !strings.HasSuffix(string(got), "\n--\n"+host+"\nbash\n") {
			t.Errorf("ssh got %q", got)
		}
	}
}

func TestOpen_NamesTheCauseAndTheRemedy(t *testing.T) {
	t.Parallel()
	failing := func(complaint string) string { return "echo '" + complaint + "' >&2; exit 255" }
	for _, c := range []struct {
		ssh, sudo string
		kind      error
		texts     []string
	}{
		{failing("No route to host"), "", ErrUnreachable, []string{"No route to host", "is up"}},
		{failing("Host key verification failed."), "", ErrUnreachable, []string{"`ssh h1` once"}},
		{failing("REMOTE HOST IDENTIFICATION HAS CHANGED"), "", ErrUnreachable, []string{"ssh-keygen -R h1"}},
		{failing("Permission denied (publickey)."), "", ErrUnreachable, []string{"ssh-add"}},
		{"echo troupe-apply login; " + failing("Broken pipe"), "", ErrUnreachable, []string{"Broken pipe"}},
		{localShell, "echo 'a password is required' >&2; exit 1", ErrSudo, []string{"password is required", "User root"}},
	} {
		_, err := newStub(t, c.ssh, c.sudo).Open(t.Context(), "h1")
		wantError(t, err, c.kind, append(c.texts, "h1: ")...)
	}
	_, err := Dialer{Program: t.TempDir() + "/ssh"}.Open(t.Context(), "h1")
	wantError(t, err, ErrUnreachable, "install")
}

func TestOpen_EndsWithItsContext(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, err := newStub(t, "exec sleep 600", "").Open(ctx, "h1")
	wantError(t, err, context.DeadlineExceeded, "h1")
}

func TestOpen_ExcludesASecondAdministrator(t *testing.T) {
	t.Parallel()
	h := newStub(t, localShell, willingSudo)
	first := h.open(t)
	_, err := h.Open(t.Context(), "h1")
	wantError(t, err, ErrLocked, "h1: ", administrator())

	// What a command leaves running holds no lock.
	out, err := first.Run(t.Context(), Command{Script: "sleep 600 & printf $!"})
	must(t, err)
	pid, err := strconv.Atoi(string(out.Stdout))
	must(t, err)
	defer func() { must(t, syscall.Kill(pid, syscall.SIGKILL)) }()
	first.Close()
	h.Waiting = func(string) { t.Error("the next session had to wait") }
	h.open(t)
}

func TestOpen_WaitsForTheCommandOfAKilledSession(t *testing.T) {
	t.Parallel()
	h := newStub(t, localShell, willingSudo)
	first := h.open(t)
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		await(t, func() bool { return exists(h.dir + "/begun") })
		cancel()
	}()
	_, err := first.Run(ctx, Command{Args: []string{h.dir}, Script: `cd "$1"; touch begun
for _ in {1..1200}; do [ -e go ] || sleep 0.05; done; echo loud; touch ended`})
	wantError(t, err, context.Canceled)
	_, err = first.Run(t.Context(), Command{Script: "true"})
	wantError(t, err, ErrLost, "h1: ", "again")

	h.Waiting = func(string) { must(t, os.WriteFile(h.dir+"/go", nil, 0o600)) }
	h.open(t)
	if !exists(h.dir+"/go") || !exists(h.dir+"/ended") {
		t.Error("the session opened before the command had ended")
	}
}

func TestSession_LivesOnKeepalives(t *testing.T) {
	t.Parallel()
	h := newStub(t, localShell, willingSudo)
	h.Silence = 3 * time.Second
	s := h.open(t)
	time.Sleep(h.Silence + time.Second)
	_, err := s.Run(t.Context(), Command{Script: "true"})
	must(t, err)
}

func TestSession_EndsAfterSilence(t *testing.T) {
	t.Parallel()
	for name, lastSent := range map[string]string{"idle": "", "within an upload": request("data", "100") + "half"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newStub(t, localShell, willingSudo)
			s, err := start(h.Program, "h1") // without keepalives
			must(t, err)
			defer s.Close()
			must(t, h.greet(s, time.Second))
			_, _ = io.WriteString(s.requests, request("input", h.dir+"/part")+lastSent) // it may have ended already
			select {
			case <-s.exited:
			case <-time.After(time.Minute):
				t.Fatal("the host still waits")
			}
			if exists(h.dir + "/part") {
				t.Error("half a file was left")
			}
			h.open(t)
		})
	}
}

func TestUpload_ReplacesAFileWholeOrNotAtAll(t *testing.T) {
	t.Parallel()
	s := newStub(t, localShell, willingSudo).open(t)
	dir := t.TempDir()
	content := noise(5*chunkSize + 7)
	file := File{Path: dir + "/a $b", Owner: strconv.Itoa(os.Getuid()), Group: strconv.Itoa(os.Getgid()), Mode: 0o640}
	victim := t.TempDir() + "/victim"
	must(t, os.Symlink(victim, dir+"/.a $b.upload"))
	check := func() {
		t.Helper()
		_, err := s.Run(t.Context(), Command{Script: "true"})
		must(t, err)
		got, err := os.ReadFile(file.Path)
		must(t, err)
		info, err := os.Lstat(file.Path)
		must(t, err)
		names, _ := filepath.Glob(dir + "/*")
		if !bytes.Equal(got, content) || info.Mode() != file.Mode || len(names) != 1 || exists(victim) {
			t.Fatalf("the file has %d bytes and the mode %v, among %q", len(got), info.Mode(), names)
		}
	}
	must(t, s.Upload(t.Context(), file, strings.NewReader("")))
	must(t, s.Upload(t.Context(), file, bytes.NewReader(content)))
	check()

	cut := io.MultiReader(bytes.NewReader(content[:2*chunkSize]), iotest.ErrReader(io.ErrUnexpectedEOF))
	wantError(t, s.Upload(t.Context(), file, cut), io.ErrUnexpectedEOF, "h1", file.Path)
	check()
	for text, bad := range map[string]File{
		"should be 00":  {Path: file.Path, SHA256: "00"},
		"invalid user":  {Path: file.Path, Owner: "no such user"},
		"No such file":  {Path: dir + "/missing/file"},
		"absolute path": {Path: "file"},
	} {
		wantError(t, s.Upload(t.Context(), bad, bytes.NewReader(content[1:])), nil, "h1", text)
		check()
	}
}

func TestUpload_SurvivesAFullDisk(t *testing.T) {
	t.Parallel()
	h := newStub(t, "trap '' XFSZ; ulimit -f 100\n"+localShell, willingSudo)
	s := h.open(t)
	file := File{Path: h.dir + "/large", Mode: 0o600}
	wantError(t, s.Upload(t.Context(), file, bytes.NewReader(noise(3*chunkSize))), nil, "h1", "File too large")
	if exists(file.Path) {
		t.Error("half a file is in place")
	}
	must(t, s.Upload(t.Context(), file, strings.NewReader("small")))
}

func TestRun_KillsACommandAtItsLimitAndGoesOn(t *testing.T) {
	s := newStub(t, localShell, willingSudo).open(t)
	_, err := s.Run(t.Context(), Command{Script: "sleep 600 | cat", Limit: time.Millisecond})
	if !errors.Is(err, ErrTimeout) {
		t.Errorf("got %v", err)
	}
	if out, err := s.Run(t.Context(), Command{Script: "echo next", Limit: time.Hour}); string(out.Stdout) != "next\n" {
		t.Errorf("the next command: %q, %v", out.Stdout, err)
	}
}

func TestOpen_TellsItsOwnLockFromAnotherRuns(t *testing.T) {
	h := newStub(t, localShell, willingSudo)
	h.Run = "first"
	h.open(t)
	_, err := h.Open(t.Context(), "alias")
	if !errors.Is(err, ErrSameMachine) || !strings.Contains(err.Error(), "and h1 ") {
		t.Errorf("the same run: %v", err)
	}
	h.Run = "second"
	if _, err := h.Open(t.Context(), "alias"); !errors.Is(err, ErrLocked) {
		t.Errorf("another run: %v", err)
	}
}
