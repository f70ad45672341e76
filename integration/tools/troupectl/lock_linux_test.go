//go:build slow

package troupectl

import (
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// stubborn outlasts SIGTERM. So do its child, and an orphan in a session of its own. It prints its lock's key, its
// token, and the three process IDs.
const stubborn = `trap '' TERM
sleep 300 & child=$!
orphan=$(setsid sleep 300 >/dev/null & echo $!)
trap 'echo warned' TERM
echo $ETCD_LOCK_KEY $TROUPE_FENCING_TOKEN $$ $child $orphan
wait; wait`

// holder is troupectl with stubborn under the lock l.
type holder struct {
	*process
	key, token string
	pids       []string
}

func underLock(t *testing.T, c tool, ttl, script string) *process {
	return c.with("PATH="+os.Getenv("PATH")).start(t, "lock", "l", ttl, "--", "sh", "-c", script)
}

func startHolder(t *testing.T, c tool, ttl string) holder {
	return awaitHolder(t, underLock(t, c, ttl, stubborn))
}

func awaitHolder(t *testing.T, p *process) holder {
	p.out.await(t, "\n")
	words := strings.Fields(p.out.String())
	h := holder{p, words[0], words[1], words[2:]}
	equal(t, h.running(), 3)
	return h
}

func (h holder) running() (n int) {
	for _, pid := range h.pids {
		if _, err := os.Stat("/proc/" + pid); err == nil {
			n++
		}
	}
	return n
}

// startContender queues a command that fails if one of the holder's processes exists, or if its token is not higher.
func (h holder) startContender(t *testing.T, c tool) *process {
	contender := underLock(t, c, longTTL, fmt.Sprintf(
		"for pid in %s; do test ! -e /proc/$pid || exit 9; done; test $TROUPE_FENCING_TOKEN -gt %s",
		strings.Join(h.pids, " "), h.token))
	awaitContenders(t, c, 2)
	return contender
}

func TestLock_StopsItsCommandWhenTheLeaseOrTheKeyIsGone(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := troupectl(t, single(t, harness.Troupe).URL)
	for _, end := range []string{"lease revoke ", "del l/"} {
		h := startHolder(t, c, longTTL)
		c.ok(t, strings.Fields(end+strings.TrimPrefix(h.key, "l/"))...)
		h.err.await(t, "its lease has ended, or its key was deleted")
		equal(t, h.running(), 0)
		equal(t, h.exitCode(), 1)
		must(t, h.out.has("warned"))
	}
}

func TestLock_EndsItsCommandBeforeAContenderBegins(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	for _, fault := range []string{"FollowerCutOff", "LeaderCutOff", "HolderKilled", "HolderPaused"} {
		t.Run(fault, func(t *testing.T) {
			t.Parallel()
			cluster := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(3, harness.Troupe), Partitions: true})
			member := cluster.Leader(t)
			if fault == "FollowerCutOff" {
				member = cluster.Others(member)[0]
			}
			h := startHolder(t, troupectl(t, member.URL), "--ttl=10")
			contender := h.startContender(t, troupectl(t, cluster.Others(member)[0].URL))
			switch fault {
			case "HolderKilled":
				must(t, h.Process.Kill())
			case "HolderPaused":
				must(t, h.Process.Signal(syscall.SIGSTOP))
			default:
				cluster.Isolate(member)
			}
			equal(t, contender.exitCode(), 0)
			if fault != "HolderKilled" {
				must(t, h.Process.Signal(syscall.SIGCONT))
				equal(t, h.exitCode(), 1)
				must(t, h.err.has("lost the claim"))
			}
		})
	}
}

func TestLock_IsKeptThroughAnotherMember(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	cluster := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(3, harness.Troupe), Partitions: true})
	all := troupectl(t, cluster.Members[0].URL, cluster.Members[1].URL, cluster.Members[2].URL)
	const ttl = 15 * time.Second
	h := startHolder(t, all, fmt.Sprint("--ttl=", ttl.Seconds()))
	renewing := slices.IndexFunc(cluster.Members, func(m *clustertest.Member) bool {
		return m.Metric(t, "grpc_server_started_total", `grpc_method="LeaseKeepAlive"`) > 0
	})
	cluster.Isolate(cluster.Members[renewing])
	time.Sleep(ttl) // without a renewal, the command would be gone by now
	equal(t, h.running(), 3)
	equal(t, h.out.has("warned") != nil, true)
}

func TestLock_PassesOnSignalsAndTheExitStatus(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := troupectl(t, single(t, harness.Troupe).URL)
	// On its way out, the command shows that it still has the lock.
	first := underLock(t, c, longTTL, fmt.Sprintf(
		`sleep 300 & trap '%q get $ETCD_LOCK_KEY --count-only; exit 7' TERM; echo ready; wait`, c.path))
	first.out.await(t, "ready")
	second := underLock(t, c.with("ETCD_LOCK_REV=outer"), longTTL, "echo $TROUPE_FENCING_TOKEN $ETCD_LOCK_REV; kill -9 $$")
	awaitContenders(t, c, 2)
	must(t, first.Process.Signal(syscall.SIGTERM))
	equal(t, first.exitCode(), 7)
	equal(t, first.out.String(), "ready\n1\n")
	equal(t, second.exitCode(), 255)
	equal(t, second.out.String(), "3 4\n")
	equal(t, c.ok(t, "lease", "list"), "found 0 leases\n")

	// A service that a command has started on purpose goes on.
	service := underLock(t, c, longTTL, "(while test -e /proc/$PPID; do sleep 0.1; done; echo survived) &")
	service.out.await(t, "survived")
	equal(t, service.exitCode(), 0)
}

func TestLock_EndsItsCommandAfterCtrlZ(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := troupectl(t, single(t, harness.Troupe).URL)
	// The kernel ignores Ctrl-Z unless a shell with job control could continue the job.
	shell := tool{path: "bash", env: c.env}.with("PATH=" + os.Getenv("PATH"))
	p, keyboard := shell.inTerminal(t, "-mc", `"$0" lock l -- sh -c "$1"; read; fg`, c.path, stubborn)
	h := awaitHolder(t, p)
	contender := h.startContender(t, c)
	fmt.Fprint(keyboard, "\x1a")
	contenderExit := contender.exitCode()
	fmt.Fprintln(keyboard)
	p.out.await(t, "lost the claim")
	equal(t, contenderExit, 0)
}

func TestLock_InterruptsEachProcessOnce(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := troupectl(t, single(t, harness.Troupe).URL).with("PATH=" + os.Getenv("PATH"))
	const script = `trap 'echo inside' INT; trap 'echo ended; exit' TERM
setsid -f sh -c "trap 'echo outside; exit' INT; echo ready; $0"
eval "$0"`
	const idle = `i=0; while [ $((i += 1)) -lt 300 ]; do sleep 1 & wait; done`
	for _, typed := range []bool{true, false} {
		p, keyboard := c.inTerminal(t, "lock", "l", longTTL, "--", "sh", "-c", script, idle)
		p.out.await(t, "ready")
		if typed {
			fmt.Fprint(keyboard, "\x03")
		} else {
			must(t, p.Process.Signal(syscall.SIGINT))
		}
		p.out.await(t, "outside")
		must(t, p.Process.Signal(syscall.SIGTERM))
		p.out.await(t, "ended")
		equal(t, strings.Count(p.out.String(), "inside"), 1)
	}
}

func TestLock_LetsItsCommandCleanUp(t *testing.T) {
	t.Parallel()
	c := troupectl(t, single(t, harness.Troupe).URL).with("PATH=" + os.Getenv("PATH"))
	// A second signal would end the sleep. The count shows that the lock is still held.
	const job = `trap 'sleep 0.5 && "$0" get $ETCD_LOCK_KEY --count-only; exit 7' HUP INT QUIT TERM
sleep 300 & echo ready; wait`
	for _, sig := range []syscall.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM} {
		for target, sign := range map[string]int{"troupectl": 1, "group": -1} {
			if signal.Ignored(sig) { // the command would inherit that
				continue
			}
			t.Run(fmt.Sprint(sig, " ", target), func(t *testing.T) {
				t.Parallel()
				p := c.command(t, "lock", t.Name(), longTTL, "--", "sh", "-c", job, c.path)
				p.Dir = t.TempDir() // for a core dump
				must(t, p.Start())
				p.out.await(t, "ready")
				must(t, syscall.Kill(sign*p.Process.Pid, sig))
				equal(t, p.exitCode(), 7)
				equal(t, p.out.String(), "ready\n1\n")
			})
		}
	}
}

// An init script signals every process of a program file, and so also the guard, which is the command's parent.
func TestLock_PassesOnASignalThatItsGuardGetsToo(t *testing.T) {
	t.Parallel()
	c := troupectl(t, single(t, harness.Troupe).URL)
	// A second signal would kill the shell.
	p := underLock(t, c, longTTL, `trap 'trap - TERM; sleep 1; exit 7' TERM; sleep 60 & echo $PPID; wait`)
	p.out.await(t, "\n")
	guard, err := strconv.Atoi(strings.TrimSpace(p.out.String()))
	must(t, err)
	must(t, syscall.Kill(guard, syscall.SIGTERM))
	must(t, p.Process.Signal(syscall.SIGTERM))
	equal(t, p.exitCode(), 7)
	equal(t, c.ok(t, "lease", "list"), "found 0 leases\n")
}

// "pkill -f" signals every process whose arguments match, and so also the command itself.
func TestLock_DoesNotRepeatASignalSentByCommandLine(t *testing.T) {
	t.Parallel()
	c := troupectl(t, single(t, harness.Troupe).URL)
	// A second signal would kill the shell. The first line lists the guard's children, and then the guard.
	const script = `trap 'trap - TERM; sleep 2; exit 7' TERM
echo $(grep -ls "^PPid:.$PPID$" /proc/[0-9]*/status | cut -d/ -f3) $PPID
for i in $(seq 600); do sleep 0.1; done`
	p := underLock(t, c, longTTL, script)
	p.out.await(t, "\n")
	for word := range strings.FieldsSeq(p.out.String()) {
		pid, err := strconv.Atoi(word)
		must(t, err)
		arguments, err := os.ReadFile("/proc/" + word + "/cmdline")
		must(t, err)
		if strings.Contains(string(arguments), script) {
			must(t, syscall.Kill(pid, syscall.SIGTERM))
		}
	}
	must(t, p.Process.Signal(syscall.SIGTERM))
	equal(t, p.exitCode(), 7)
}

func TestLock_LetsAChildCleanUpAfterItsShellHasDied(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := troupectl(t, single(t, harness.Troupe).URL)
	p := underLock(t, c, longTTL, `(trap 'sleep 0.5 && echo clean' TERM; sh -c 'echo ready; exec sleep 300'); true`)
	p.out.await(t, "ready")
	must(t, syscall.Kill(-p.Process.Pid, syscall.SIGTERM))
	equal(t, p.exitCode(), 255)
	equal(t, p.out.String(), "ready\nclean\n")
}

func TestLock_WaitsForTheChildrenOfAShellWhoseTrapExitsAtOnce(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := troupectl(t, single(t, harness.Troupe).URL).with("PATH=" + os.Getenv("PATH"))
	// The count shows that the lock is still held.
	const job = `trap 'exit 7' TERM
(trap 'sleep 0.1; "$0" get $ETCD_LOCK_KEY --count-only' TERM; sh -c 'echo ready; exec sleep 300'; true) & wait`
	for range 10 { // the shell's exit races with the guard's copy of the signal
		p := c.start(t, "lock", "l", longTTL, "--", "sh", "-c", job, c.path)
		p.out.await(t, "ready")
		must(t, syscall.Kill(-p.Process.Pid, syscall.SIGTERM))
		equal(t, p.exitCode(), 7)
		equal(t, p.out.String(), "ready\n1\n")
	}
}

func TestLock_IgnoresAHangupUnderNohup(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := troupectl(t, single(t, harness.Troupe).URL).with("PATH=" + os.Getenv("PATH"))
	nohup := tool{path: "nohup", env: c.env}
	p := nohup.start(t, c.path, "lock", "l", longTTL, "--", "sh", "-c", "kill -HUP 0; sleep 0.5")
	equal(t, p.exitCode(), 0)
}

func TestLock_NamesAPermanentKeyInItsWay(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := troupectl(t, single(t, harness.Troupe).URL)
	c.ok(t, "put", "l/setting", "1")
	p := underLock(t, c, longTTL, "true")
	p.err.await(t, `"l/setting", which never expires`)
	c.ok(t, "del", "l/setting")
	equal(t, p.exitCode(), 0)
}

func TestTerminal_ServesALockedCommandAndANewPassword(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := troupectl(t, single(t, harness.Troupe).URL)
	p, keyboard := c.inTerminal(t, "lock", "l", longTTL, "--", "/bin/sh", "-c", `"$0" user add root </dev/tty`, c.path)
	for _, prompt := range []string{"New password for root: ", "Repeat it: "} {
		p.out.await(t, prompt)
		fmt.Fprint(keyboard, "a secret\r")
	}
	p.out.await(t, "User root created")
	equal(t, p.exitCode(), 0)
	equal(t, strings.Contains(p.out.String(), "secret"), false)
	c.ok(t, "auth", "enable")
	equal(t, c.ok(t, "user", "list", "--user=root:a secret"), "root\n")
}
