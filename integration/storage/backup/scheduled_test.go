//go:build slow

package backup

import (
	"os"
	"strings"
	"syscall"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func await(t *testing.T, what string, condition func() bool) {
	t.Helper()
	harness.Eventually(t, timeout, what, func() error {
		if !condition() {
			return os.ErrDeadlineExceeded
		}
		return nil
	})
}

func awaitBackups(t *testing.T, s *harness.Server, n int) {
	t.Helper()
	await(t, "backups", func() bool {
		return strings.Count(strings.Join(s.Log().Lines(), "\n"), "saved a scheduled backup") >= n
	})
}

func TestScheduled_SharedDirectoryAndLostQuorum(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	dir, file := t.TempDir()+"/backups", t.TempDir()+"/backup.db"
	c := clustertest.Start(t, clustertest.Options{
		Env: []string{"TROUPE_BACKUP_DIR=" + dir, "TROUPE_BACKUP_INTERVAL=1s", "ETCD_BACKUP_KEEP=1"},
	})
	for _, m := range c.Members {
		awaitBackups(t, m.Server, 2)
	}
	last := c.Leader(t)
	others := c.Others(last)
	others[0].Kill(t)
	out := troupectl(t, "snapshot", "save", file, "-wjson", "--endpoints", others[0].URL+","+last.URL)
	equal(t, "endpoint", decode(t, succeeds(t, out)).Endpoint, last.URL)
	others[1].Kill(t)
	before := last.Metric(t, "troupe_backup_failures_total")
	await(t, "a failure", func() bool { return last.Metric(t, "troupe_backup_failures_total") > before })
	equal(t, "backups", len(glob(t, dir+"/"+last.Name+"-*.db")), 1)
	for _, m := range c.Members {
		succeeds(t, troupectl(t, "snapshot", "verify", glob(t, dir+"/"+m.Name+"-*.db")[0]))
	}
	saved := read(t, file)
	fails(t, troupectl(t, "snapshot", "save", file, "--endpoints", last.URL, "--command-timeout=2s"), "add --stale")
	equal(t, "the file", string(read(t, file)), string(saved))
	out = troupectl(t, "snapshot", "save", file, "--endpoints", last.URL, "--stale")
	succeeds(t, out)
	equal(t, "warning", strings.Contains(out.Stderr, "no quorum"), true)
}

func TestScheduled_TroubleDoesNotReachTheMember(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	dir := t.TempDir() + "/backups"
	must(t, os.WriteFile(dir, nil, 0o600))
	s := harness.Start(t, harness.Options{Args: []string{"--backup-dir", dir, "--backup-interval=1s"}})
	await(t, "a failure", func() bool { return s.Log().Contains("not a directory") })
	must(t, os.Remove(dir))
	awaitBackups(t, s, 1)
	s.Terminate(t)

	// Opening a FIFO blocks the scheduler in a system call, as a dead disk does.
	must(t, os.Remove(s.Dir+"/member/backup-series"))
	must(t, syscall.Mkfifo(s.Dir+"/member/backup-series", 0o600))
	s.Start(t)
	put(t, s, "key")
	s.Terminate(t)

	for reason, args := range map[string][]string{
		"need --backup-dir": {"--backup-keep=3"},
		"at least 1s":       {"--backup-dir", dir, "--backup-interval=0s"},
		"negative":          {"--backup-dir", dir, "--backup-keep=-1"},
		"must be outside":   {"--backup-dir", s.Dir + "/backups"},
	} {
		s.SetArgs(args...)
		must(t, s.Launch())
		fails(t, harness.Output{Code: s.ExitCode(t), Stderr: s.Log().Ending()}, reason)
	}
}
