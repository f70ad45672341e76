//go:build slow

// Package dev_test runs `troupe dev` as a user does.
package dev_test

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"troupe/integration/harness"
)

func TestDev_SurvivesAKilledMemberAndKeepsItsData(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.start(binary(t), "--", "--enable-pprof")
	if len(c.pids) != 3 {
		t.Fatalf("pids %v, want three", c.pids)
	}
	for _, url := range []string{c.await(`Debug page: (\S+)`)[1], c.url(2) + "/debug/pprof/"} {
		if status, _ := harness.Page(t, url); status != http.StatusOK {
			t.Errorf("%s: status %d", url, status)
		}
	}
	try := strings.Fields(c.await(`Try: +troupectl (.*)`)[1])
	if out := harness.Run(t, harness.Command{Program: harness.TroupeCtlPath(t), Args: try}); out.Code != 0 {
		t.Errorf("the suggested command: %+v", out)
	}
	log, err := os.ReadFile(c.await(`(?m)^m2 .* (\S+\.log)$`)[1])
	if err != nil || !strings.Contains(string(log), c.url(1)) {
		t.Errorf("the log of m2: %v\n%s", err, log)
	}

	c.signal(c.pids[0], syscall.SIGKILL)
	c.await(`m1 \(pid \d+\) is down: signal: killed`)
	c.awaitCtl(1, "OK", "put", "key", "value")
	c.signal(c.number(c.await(`2 of 3 running.*kill -USR1 (\d+)\n`)[1]), syscall.SIGUSR1)
	c.await(`m1 \(pid \d+\) is back`)
	c.awaitCtl(0, "value", "get", "key")
	c.signal(-c.cmd.Process.Pid, syscall.SIGINT) // a terminal signals the whole group
	c.awaitCleanExit()

	created := fmt.Sprintf("created with --members=3 --base-port=%d", c.port)
	c.refuses(1, created, "--members=1")
	other := newCluster(t)
	other.dir = c.dir
	other.refuses(1, created)

	c.start(binary(t))
	c.awaitCtl(2, "value", "get", "key")
	c.signal(c.pids[1], syscall.SIGSTOP)
	c.signal(c.cmd.Process.Pid, syscall.SIGTERM)
	c.awaitCleanExit()
}

// With authentication, doctor warns of members that would found an empty cluster. Those of dev are meant to.
func TestDev_PassesDoctor(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.start(binary(t), "--", "--bcrypt-cost=4")
	c.awaitCtl(0, "created", "user", "add", "root:secret", "--command-timeout=1m")
	c.awaitCtl(0, "Enabled", "auth", "enable", "--command-timeout=1m")
	doctor := harness.Command{Program: harness.TroupeCtlPath(t),
		Args: []string{"doctor", "--sample=10ms", "--user=root:secret", "--endpoints", c.url(0)}}
	harness.Eventually(t, waitTimeout, "doctor passes", func() error {
		if out := harness.Run(t, doctor); out.Code != 0 {
			return fmt.Errorf("%+v", out)
		}
		return nil
	})
	c.signal(c.cmd.Process.Pid, syscall.SIGTERM)
	c.awaitCleanExit()
}

func TestDev_LeavesNoMemberWhenKilled(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := newCluster(t)
	c.start(binary(t))
	c.signal(c.pids[2], syscall.SIGSTOP)
	c.signal(c.cmd.Process.Pid, syscall.SIGKILL)
	harness.Eventually(t, waitTimeout, "all ports are free", c.portsFree)
}

func TestDev_StopsWhenGoRunIsTerminated(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := newCluster(t)
	binary(t) // fills the build cache, so that the wait below does not include compiling
	c.start([]string{"go", "run", "troupe/cmd/troupe"}, "--members=1")
	c.signal(c.cmd.Process.Pid, syscall.SIGTERM)
	c.await("All members have stopped")
	if err := c.portsFree(); err != nil {
		t.Error(err)
	}
}

func TestDev_RefusesBadInputBeforeWritingAnything(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	for args, want := range map[string]string{
		"--members=0":          "must be from 1 to 9",
		"--members=10":         "must be from 1 to 9",
		"--members=three":      `invalid value "three"`,
		"--base-port=65531":    "must be from 1 to 65530",
		"--data-dir=":          "must not be empty",
		"5":                    `unexpected argument "5"`,
		"--log-level=debug":    "member flags go after --",
		"-- --name x":          "--name cannot be passed",
		"-- --log-levl=debug":  "--log-level",
		"-- --log-level=noisy": "--log-level is one of",
	} {
		c.refuses(2, want, strings.Fields(args)...)
	}
	busy, err := net.Listen("tcp", c.address(5))
	if err != nil {
		t.Fatal(err)
	}
	defer busy.Close()
	c.refuses(1, c.address(5)+": bind: address already in use")
	if _, err := os.Stat(c.dir); !os.IsNotExist(err) {
		t.Errorf("the data directory was created: %v", err)
	}
}

func TestDev_ExplainsAnUnusableDataDirectory(t *testing.T) {
	t.Parallel()
	for file, want := range map[string]string{
		"cluster.json": "cluster.json is damaged",
		"member":       "data directory of a single member",
		"m1":           "m1.log ends with: {",
	} {
		c := newCluster(t)
		c.dir = t.TempDir()
		if err := os.WriteFile(filepath.Join(c.dir, file), []byte("junk"), 0o600); err != nil {
			t.Fatal(err)
		}
		c.refuses(1, want, "--members=2")
		if err := c.portsFree(); err != nil {
			t.Error(err)
		}
	}
}

func TestDev_IsInTheHelp(t *testing.T) {
	t.Parallel()
	harness.TroupeOnly(t, "the dev sub-command")
	for args, want := range map[string]string{"--help": "troupe dev", "dev --help": "--base-port 2379"} {
		out := harness.Program(t, harness.Troupe, nil, strings.Fields(args)...)
		if out.Code != 0 || !strings.Contains(out.Stdout, want) {
			t.Errorf("%s: no %q in %+v", args, want, out)
		}
	}
}
