//go:build long

package powercut

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func (l *life) troupectl(args ...string) {
	l.t.Helper()
	if out := harness.Run(l.t, harness.Command{Program: harness.TroupeCtlPath(l.t), Args: args}); out.Code != 0 {
		l.t.Fatalf("troupectl %q: %+v", args, out)
	}
}

// restore saves a backup to the spare volume and restores it there, with a cut after the first and during the second.
func (l *life) restore() {
	file, revision := filepath.Join(l.spare.dir, "backup.db"), l.load.revision()
	m := l.anyMember()
	l.load.read(l.t, m) // a backup holds what its member has applied
	l.troupectl("--endpoints", m.URL, "--dial-timeout=1m", "--command-timeout=1m", "snapshot", "save", file)
	l.cutVolumes("backup", []*volume{l.spare}, func() {})
	if !l.cutRestore("restore", revision, "snapshot", "restore", file) {
		l.troupectl("snapshot", "verify", file)
	}
	must(l.t, os.Remove(file))
}

// backingUp cuts the members and their archive, and then a restore from that archive.
func (l *life) backingUp() {
	l.startLoad()
	var backedUp float64
	clustertest.Retry(l.t, "the archive is restorable", func(context.Context) error {
		l.pause(300 * time.Millisecond)
		for _, m := range l.cluster.Live(l.t) {
			backedUp = max(backedUp, m.Metric(l.t, "troupe_archive_revision"))
		}
		if backedUp == 0 {
			return errors.New("no member reports a revision")
		}
		return nil
	})
	l.cut("archiving", l.cluster.Members)
	l.troupectl("backup", "verify", "--url", l.backupURL())
	restore := []string{"backup", "restore", "--url", l.backupURL()}
	if !l.cutRestore("archive restore", int64(backedUp), restore...) {
		l.troupectl(l.intoSpare(restore)...)
		l.checkRestored(int64(backedUp))
	}
	l.recover()
}

func (l *life) intoSpare(command []string) []string {
	m := l.restored.Members[0]
	return append(command, "--data-dir", m.Dir, "--name", m.Name, "--initial-cluster", l.restored.InitialCluster(),
		"--initial-advertise-peer-urls", m.PeerURL, "--bump-revision=0") // a bump would hide lost revisions
}

// cutRestore cuts the spare volume during a restore or right after it, and reports whether a member's directory came of
// it. A restore that succeeded must leave one, and any that is there must be whole.
func (l *life) cutRestore(during string, revision int64, command ...string) bool {
	dir := l.restored.Members[0].Dir
	var output bytes.Buffer
	cmd := exec.Command(harness.TroupeCtlPath(l.t), l.intoSpare(command)...)
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = &output, &output, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(l.t, cmd.Start())
	running, exited := context.WithCancel(context.Background())
	go func() {
		defer exited()
		_ = cmd.Wait() // ProcessState has the result
	}()
	if l.random.IntN(2) == 0 {
		<-running.Done()
	} else {
		for running.Err() == nil && !l.exists(dir) {
			time.Sleep(time.Millisecond)
		}
		l.pause(300 * time.Millisecond)
		cmd.Process.Signal(syscall.SIGKILL)
	}
	l.cutVolumes(during, []*volume{l.spare}, func() { <-running.Done() })
	if cmd.ProcessState.ExitCode() > 0 {
		l.t.Fatalf("troupectl %q: %s", command, &output)
	}
	if l.exists(filepath.Join(dir, "member")) {
		l.checkRestored(revision)
		return true
	}
	if cmd.ProcessState.Success() {
		l.t.Fatalf("troupectl %q succeeded, but its directory is gone", command)
	}
	must(l.t, os.RemoveAll(dir))
	return false
}

func (l *life) exists(path string) bool {
	_, err := os.Stat(path)
	if !errors.Is(err, fs.ErrNotExist) {
		must(l.t, err)
	}
	return err == nil
}

// checkRestored runs a member on the restored directory, and then deletes that.
func (l *life) checkRestored(revision int64) {
	m := l.restored.Members[0]
	m.Start(l.t)
	if got := l.load.readCopy(l.t, m); got < revision {
		l.t.Fatalf("the restored copy has revision %d, want at least %d", got, revision)
	}
	m.Kill(l.t)
	must(l.t, os.RemoveAll(m.Dir))
}
