//go:build kubernetes

package platforms

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"troupe/integration/harness"
)

// tellingBash stands before bash in the hosts' PATH. It reports each command of apply that is new in this task, and
// lets it run when the test has killed apply. The time in a copy's name does not make it new.
const tellingBash = `#!/bin/bash
if [ "$1" = --norc ] && [ -d "$TOLD/seen" ]; then
  printf '%s\n' "$*" >>"$TOLD/commands"
  id=$(echo "$HOSTNAME $*" | sed 's/before-[^ ]*//' | sha256sum)
  if mkdir "$TOLD/seen/${id%% *}" 2>/dev/null; then
    touch "$TOLD/new"
    for _ in {1..500}; do [ -e "$TOLD/new" ] || break; sleep 0.01; done
  fi
fi
exec /bin/bash "$@"`

// killer kills apply at each command that it sends to a host for the first time, and runs it again. So every run but
// the first continues an interrupted one, and gets one command further.
type killer struct {
	*fleet
	dir string
}

func newKiller(f *fleet) killer {
	name := "told-" + f.admin.name
	script := bytes.ReplaceAll([]byte(tellingBash), []byte("$TOLD"), []byte("/srv/nfs/"+name))
	for _, m := range f.hosts {
		m.write(f.t, "/usr/local/bin/bash", script)
		m.shell(f.t, "chmod +x /usr/local/bin/bash")
	}
	return killer{f, filepath.Join(sharedDir(), "nfs", name)}
}

func (k killer) task(name, preparation, command string) {
	const mostRuns = 200
	t := k.t
	t.Helper()
	k.shell(preparation)
	must(t, os.MkdirAll(k.dir+"/seen", 0o755))
	began := time.Now()
	kills := 0
	for k.runAndKill(command) {
		if kills++; kills == mostRuns {
			t.Fatalf("%s does not end", name)
		}
	}
	t.Logf("task %q was killed %d times, and took %.0f s", name, kills, time.Since(began).Seconds())
	if kills < len(k.hosts) {
		t.Errorf("only %d commands were seen", kills)
	}
	commands, err := os.ReadFile(k.dir + "/commands")
	must(t, err)
	if bytes.Contains(commands, []byte("PRIVATE KEY")) {
		t.Error("a command line has held a key")
	}
	must(t, os.RemoveAll(k.dir))
}

// runAndKill requires that a run succeeds unless it is killed.
func (k killer) runAndKill(command string) (killed bool) {
	if killed = k.runUntil(command, k.dir+"/new"); killed {
		must(k.t, os.Remove(k.dir+"/new"))
	}
	return killed
}

// runUntil kills the administrator's command when a file appears. A command that ends before must succeed.
func (f *fleet) runUntil(command, file string) (killed bool) {
	ctx, kill := context.WithCancel(harness.Context(f.t, 2*limit))
	defer kill()
	cmd := f.admin.command(ctx, "bash", "-euc", command)
	var out bytes.Buffer
	cmd.Stdout = &out
	cmd.Stderr = &out
	must(f.t, cmd.Start())
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	for {
		select {
		case err := <-ended:
			if err != nil {
				f.t.Fatalf("%s: %v\n%s", command, err, &out)
			}
			return false
		case <-time.After(5 * time.Millisecond):
		}
		if _, err := os.Stat(file); err == nil {
			kill()
			if err := <-ended; cmd.ProcessState.ExitCode() > 0 {
				f.t.Fatalf("before it was killed, %s: %v\n%s", command, err, &out)
			}
			return true
		}
	}
}

func testApplyKilled(t *testing.T) {
	t.Run("Found", func(t *testing.T) {
		f := newFleet(t, 3)
		newKiller(f).task("found", f.initWithBackup(f.hosts), apply+thisPackage)
		f.finished(f.hosts)
	})
	t.Run("Change", func(t *testing.T) {
		f := newFleet(t, 3)
		f.bootstrap(f.hosts)
		w := f.startTraffic()
		newKiller(f).task("upgrade, change a setting and renew", setForAll(metricsKey, metricsURL)+"; troupectl cert renew",
			apply+nextPackage)
		onAll(t, f.hosts, getMetrics+"; "+getVersion+` | grep '\.1$'`)
		f.finished(f.hosts)
		w.finish()
	})
	t.Run("Replace", func(t *testing.T) {
		f := newFleet(t, 4)
		h := f.hosts
		f.bootstrap(h[:3])
		w := f.startTraffic()
		newKiller(f).task("replace a host", certRevoke(h[0])+"; "+certMember(h[3]), apply+thisPackage)
		f.finished(h[1:])
		h[0].shell(t, "! systemctl is-enabled troupe && ! pgrep -x troupe")
		w.finish()
	})
	t.Run("Restore", func(t *testing.T) {
		f := newFleet(t, 3)
		f.bootstrap(f.hosts)
		f.shell(asRoot + "troupectl snapshot save saved.db; troupectl put greeting discarded")
		before := f.revision()
		newKiller(f).task("restore", "true", apply+" --restore saved.db")
		f.finished(f.hosts)
		equal(t, f.shell(asRoot+getGreeting), "hello")
		onAll(t, f.hosts, "grep -rl discarded /var/lib/troupe")
		if after := f.revision(); after <= before {
			t.Errorf("the revision went from %d to %d", before, after)
		}
	})
}
