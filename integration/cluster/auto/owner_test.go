//go:build slow

package auto

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func backingUp(t *testing.T, size int, url string, args ...string) *clustertest.Cluster {
	t.Helper()
	return clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(size, harness.Troupe),
		Args: append(args, auto, promoteEarly, "--backup-url="+url, "--backup-flush-interval=200ms")})
}

func ctl(t *testing.T, m *clustertest.Member, args ...string) harness.Output {
	t.Helper()
	return harness.Run(t, harness.Command{Program: harness.TroupeCtlPath(t), Args: args,
		Env: []string{"ETCDCTL_ENDPOINTS=" + m.URL}})
}

// follow runs the last command that a message quotes, until that succeeds.
func follow(t *testing.T, m *clustertest.Member, message string, flags ...string) {
	t.Helper()
	command := regexp.MustCompile("(?s).*`troupectl (.*?)`").FindStringSubmatch(message)
	if command == nil {
		t.Fatalf("no command in %q", message)
	}
	clustertest.Retry(t, command[1], func(context.Context) error {
		if out := ctl(t, m, append(strings.Fields(command[1]), flags...)...); out.Code != 0 {
			return errors.New(out.Stderr)
		}
		return nil
	})
}

func awaitDoctor(t *testing.T, m *clustertest.Member, text string) {
	t.Helper()
	clustertest.Retry(t, "doctor says "+text, func(context.Context) error {
		said := strings.Join(strings.Fields(ctl(t, m, "doctor", "--sample=10ms").Stdout), " ")
		if !strings.Contains(said, text) {
			return errors.New(said)
		}
		return nil
	})
}

func TestACopyOnlyReadsTheBackupUntilThatIsTransferred(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	url := t.TempDir()
	production := backingUp(t, 1, url)
	original := production.Members[0]
	put(t, original, "key")
	awaitBackup(t, production)

	drill := backingUp(t, 1, url, "--initial-restore=latest")
	copied := drill.Members[0]
	awaitLog(t, copied, "gone back to a backup of this age")
	put(t, original, "later")
	awaitBackup(t, production)
	copied.Terminate(t)
	copied.Launch(t)
	awaitVoters(t, "key", copied)

	out := ctl(t, copied, "backup", "transfer", "--to=abc", "--url", url)
	if !strings.Contains(out.Stderr, "add --force") {
		t.Fatalf("a transfer from a running owner: %+v", out)
	}
	follow(t, copied, awaitPage(t, copied, "/backup/status", `"owner"`), "--force")
	awaitBackup(t, drill)
	ctl(t, original, "backup", "base") // makes it look at once
	if code := original.ExitCode(t); code == 0 {
		t.Error("the former owner reports no failure")
	}
	original.Launch(t)
	copied.Terminate(t)
	follow(t, original, awaitPage(t, original, "/readyz", "its backup was transferred"), "--force")
	original.Terminate(t)
	original.Launch(t)
	awaitVoters(t, "later", original)
	awaitPage(t, original, "/metrics", "\ntroupe_archive_restorable 1")
}

func TestARevertedDiskIsReported(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	url := t.TempDir()
	c := backingUp(t, 1, url)
	m := c.Members[0]
	awaitBackup(t, c)
	m.Terminate(t)
	must(t, os.CopyFS(m.Dir+".old", os.DirFS(m.Dir)))
	m.Start(t)
	put(t, m, "key")
	awaitBackup(t, c)
	wipe(t, m)
	must(t, os.Rename(m.Dir+".old", m.Dir))
	abandoned, err := filepath.Glob(url + "/*-0001")
	must(t, err)
	m.Launch(t)
	awaitPage(t, m, "/readyz", "503 ", "the backup reaches further")
	awaitDoctor(t, m, "the backup reaches further")

	m.Terminate(t)
	m.SetArgs("--initial-cluster-state=existing", "--learner-role=auto")
	m.Start(t)
	awaitPage(t, m, "/metrics", `{cause="histories"} 1`, "\ntroupe_archive_restorable 0")
	awaitDoctor(t, m, "the latest moment of the continuous backup cannot be restored")
	if out := ctl(t, m, "backup", "verify", "--url", url); out.Code != 1 {
		t.Errorf("verify accepts two histories: %+v", out)
	}
	must(t, os.RemoveAll(abandoned[0]))
	awaitPage(t, m, "/metrics", "\ntroupe_archive_restorable 1")
	if out := ctl(t, m, "backup", "verify", "--url", url); out.Code != 0 {
		t.Errorf("verify refuses one history: %+v", out)
	}
}

func TestARevertedDiskIsFoundOnceTheBackupCanBeRead(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	store := filepath.Join(t.TempDir(), "store")
	c := backingUp(t, 1, filepath.Join(store, "archive"))
	m := c.Members[0]
	awaitBackup(t, c)
	m.Terminate(t)
	must(t, os.CopyFS(m.Dir+".old", os.DirFS(m.Dir)))
	m.Start(t)
	put(t, m, "key")
	awaitBackup(t, c)
	wipe(t, m)
	must(t, os.Rename(m.Dir+".old", m.Dir))
	must(t, os.Rename(store, store+".real"))
	// The link is replaced in one step, because the member would create a directory where it finds nothing.
	link := func(to string) { must(t, errors.Join(os.Symlink(to, store+".new"), os.Rename(store+".new", store))) }
	hide := func() { link(store) }
	show := func() { link(store + ".real") }

	hide()
	m.Start(t)
	for range 20 { // until its own log is longer than the archive's
		put(t, m, "other")
	}
	show()
	wantFailure(t, m, "the backup reaches further")
	m.Launch(t)
	awaitPage(t, m, "/readyz", "503 ", "the backup reaches further", "has served from that data")
	m.Terminate(t)
	hide()
	m.Launch(t)
	awaitPage(t, m, "/readyz", "503 ", "the backup reaches further")
}

func TestASurvivorBehindTheBackupIsReported(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := backingUp(t, 3, t.TempDir())
	survivor, other := c.Members[0], c.Members[1]
	put(t, survivor, "key")
	survivor.Terminate(t)
	put(t, other, "late")
	follow(t, other, "`troupectl backup base`")
	wipe(t, other)
	wipe(t, c.Members[2])

	survivor.SetArgs("--force-new-cluster")
	survivor.Launch(t)
	if survivor.ExitCode(t) == 0 || !survivor.Log().Contains("start with a new --backup-url") {
		t.Fatal("the start does not name the choices")
	}
	survivor.SetArgs()
	survivor.Launch(t)
	awaitLog(t, survivor, "if the other members are lost, restore the backup")
	awaitDoctor(t, survivor, "cluster: the backup reaches further than m1")
	survivor.Kill(t)

	survivor.SetArgs("--force-new-cluster", "--backup-url="+t.TempDir())
	survivor.Launch(t)
	awaitVoters(t, "key", survivor)

	wipe(t, survivor)
	for _, m := range c.Members {
		m.SetArgs("--initial-restore=latest")
		m.Launch(t)
	}
	awaitVoters(t, "late", c.Members...)
}
