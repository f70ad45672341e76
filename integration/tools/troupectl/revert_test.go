//go:build slow

package troupectl

import (
	"fmt"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/harness"
)

func TestRevert_ChangesNothingUnasked(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	r := newRevertRig(t, harness.Troupe)
	r.put("a", "1")
	r.put("a", "2")
	r.ok(t, "compact", "3")
	last := r.put("a", "3")
	for flags, want := range map[string]string{
		"--to-revision=3":                             "add --yes",
		"-y":                                          "name the moment",
		"-y --to-revision=0":                          "must be positive",
		"-y --to-revision=2":                          "revision 2 is compacted; name a continuous backup",
		"-y --to-revision=9":                          "future revision",
		"-y --to-revision=3 --to-time=1h":             "only one of",
		"-y --to-time=":                               "--to-time",
		"-y --to-revision=3 --keep-after=0":           "must be positive",
		"-y --to-revision=3 --keep-after=2":           "before the target",
		"-y --to-revision=3 --keep-after=9":           "future revision",
		"-y --to-revision=3 --keep-revisions=4,3":     "ascending revisions",
		"-y --to-revision=3 --keep-revisions=4-":      "ascending revisions",
		"-y --to-revision=3 --max-txn-ops=0":          "must be positive",
		"-y --to-revision=3 --lease-ttl=0":            "at least 1s",
		"-y --to-revision=3 --kubernetes-namespace=a": "needs --prefix",
		"-y --to-revision=3 --kubernetes-namespace=":  "not the name of a namespace",
	} {
		r.fails(t, want, strings.Fields("revert a "+flags)...)
	}
	r.fails(t, "cannot be empty", "revert", "", "-y", "--to-revision=3")
	matches(t, r.run(t, "revert", "a", "-y", "--to-time=1h").Stderr, "and pass --to-revision")
	matches(t, r.ok(t, "revert", "a", "-y", "--dry-run", "--to-revision=3"),
		`^overwrite  a\nFrom revision 4 to revision 3 .* 1 to overwrite.*\nThis is one transaction.*\nNothing was changed`)
	equal(t, r.revert("a", "--dry-run", "--to-revision=3").Written, 1)
	equal(t, r.write(), last)
}

func TestRevert_KeepsLaterChanges(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	r := newRevertRig(t, harness.Troupe)
	good := r.fill(4, "good")
	bad := r.fill(5, "bad")
	r.put("/k/0", "later")
	r.deletePrefix("/k/1")
	r.put("/k/new", "later")
	want := r.state("", 0)
	report := r.revert("/k/", "--prefix", toRevision(good), fmt.Sprint("--keep-after=", bad))
	equal(t, report.Kept, 3)
	equal(t, report.Transactions, 1)
	equal(t, r.ok(t, "get", "/", "--prefix"), "/k/0\nlater\n/k/2\ngood\n/k/3\ngood\n/k/new\nlater\n")

	r.put("/k/2", "after the revert")
	want["/k/2"] = keyState{value: "after the revert"}
	r.paste(report.Undo)
	r.expect("", want)
}

func TestRevert_KeepsTheDeletionOfARecreatedKey(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	r := newRevertRig(t, harness.Troupe)
	good := r.fill(2, "good")
	bad := r.deletePrefix("/k/")
	r.put("/k/0", "later")
	r.deletePrefix("/k/0")
	equal(t, r.revert("/k/", "--prefix", toRevision(good), fmt.Sprint("--keep-after=", bad)).Kept, 1)
	r.expect("", map[string]keyState{"/k/1": {value: "good"}})
}

func TestRevert_Leases(t *testing.T) {
	harness.Slow(t)
	checkRevertOfLeases(t, harness.Troupe)
}

func checkRevertOfLeases(t *testing.T, kind harness.Kind) {
	t.Parallel()
	r := newRevertRig(t, kind)
	alive, ended := r.grant(), r.grant()
	r.put("/a", "1", clientv3.WithLease(alive))
	r.put("/b", "2", clientv3.WithLease(ended))
	target := toRevision(r.put("/c", "3", clientv3.WithLease(ended)))
	r.deletePrefix("/")
	r.revoke(ended)
	matches(t, r.ok(t, "revert", "/", "--prefix", "-y", target),
		`^create +/a\nskip +/b\nskip +/c\n.*\n.*--lease-ttl.*: 2\n.*their old lease: 1\n`)
	r.expect("", map[string]keyState{"/a": {"1", alive}})

	matches(t, r.ok(t, "revert", "/", "--prefix", "-y", target, "--lease-ttl=2h", "--max-txn-ops=1"),
		`a new lease of 2h.*: 2\n`)
	successor := r.state("", 0)["/b"].lease
	r.expect("", map[string]keyState{"/a": {"1", alive}, "/b": {"2", successor}, "/c": {"3", successor}})
	lease, err := r.client.TimeToLive(harness.Context(t, waitTimeout), successor)
	must(t, err)
	equal(t, lease.GrantedTTL, 7200)
	equal(t, r.revert("/", "--prefix", target, "--lease-ttl=2h").Written, 0)
}

func TestRevert_Limits(t *testing.T) {
	harness.Slow(t)
	checkRevertLimits(t, harness.Troupe)
}

func checkRevertLimits(t *testing.T, kind harness.Kind) {
	t.Parallel()
	for _, c := range []struct {
		flag       string
		keys, size int
		want       string
	}{
		{"--max-txn-ops=128", 4, 1_500_000, "too large for one transaction. It takes 4,"},
		{"--max-txn-ops=3", 12, 1, "limits made this 4 transactions"},
		{"--max-request-bytes=150000", 8, 100_000, "limits made this 8 transactions"},
	} {
		r := newRevertRig(t, kind, c.flag)
		var target int64
		for i := range c.keys {
			target = r.put(fmt.Sprint("/", i), strings.Repeat("v", c.size))
		}
		r.deletePrefix("/")
		matches(t, r.ok(t, "revert", "/", "--prefix", "-y", toRevision(target), "--max-recv-bytes=2000000"), c.want)
		r.expect("", r.state("", target))
	}

	r := newRevertRig(t, kind, "--max-request-bytes=10000")
	r.put("/"+strings.Repeat("a", 1000), strings.Repeat("v", 8500)) // the guard repeats the key
	target := r.put("/b", "1")
	r.deletePrefix("/")
	out := r.run(t, "revert", "/", "--prefix", "-y", toRevision(target))
	must(t, checkFailure(out, "raise --max-request-bytes"))
	matches(t, out.Stdout, `too-large  /a+\nKeys reverted: 1\nKeys that remain: 1\n`)
	r.expect("", map[string]keyState{"/b": {value: "1"}})
}

func TestRevert_Auth(t *testing.T) {
	harness.Slow(t)
	checkRevertWithAuth(t, harness.Troupe)
}

// The user app may write only the key "a".
func checkRevertWithAuth(t *testing.T, kind harness.Kind) {
	t.Parallel()
	r := newRevertRig(t, kind)
	r.put("a", "1")
	target := toRevision(r.put("ab", "2"))
	r.deletePrefix("a")
	enableAuth(t, r.server)
	r.fails(t, "permission denied", "revert", "a", "--prefix", "-y", target, "--user=app:secret:2")
	for _, login := range [][]string{{"--user=app:secret:2"}, {"--user=app", "--password=secret:2"}} {
		undo := r.revert(append(login, "a", target, "--endpoints", r.server.URL)...).Undo
		matches(t, undo, `^troupectl revert a --endpoints=\S+ --user=app --write-out=json --to-revision=\d --keep-after=\d$`)
		equal(t, r.ok(t, "get", "a", "--prefix", "--user=root:secret"), "a\n1\n")
		r.paste(undo + " --password=secret:2")
		equal(t, r.ok(t, "get", "a", "--prefix", "--user=root:secret"), "")
	}
}

func TestRevert_FromTheBackup(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "continuous backup")
	dir := t.TempDir()
	r := newRevertRig(t, harness.Troupe, "--backup-url="+dir, "--backup-flush-interval=50ms")
	r.tool = r.with("TROUPE_BACKUP_URL=" + dir)
	r.awaitOutput(t, "is valid", "backup", "verify")
	target := r.fill(200, "good")
	good := r.state("", 0)
	r.put("/first", "")
	r.awaitOutput(t, "/first", "backup", "log", "/first")
	moment := "--to-time=" + time.Now().Format(time.RFC3339Nano)
	r.put("/second", "")
	r.awaitOutput(t, "/second", "backup", "log", "/second")
	r.fill(300, "bad")
	r.deletePrefix("/k/1")
	bad := r.state("", 0)
	r.ok(t, "compact", "current")

	plan := r.run(t, "revert", "/k/", "--prefix", "--dry-run", toRevision(target), fmt.Sprint("--keep-after=", target))
	matches(t, plan.Stderr, "may restore keys that clients deleted")
	matches(t, plan.Stdout, " 0 to create, 0 to overwrite, 0 to delete")

	for _, to := range []string{toRevision(target), moment} {
		report := r.revert("/k/", "--prefix", to)
		matches(t, report.Chain, ".")
		r.expect("/k/", good)
		r.paste(report.Undo)
		r.expect("", bad)
	}
	report := r.revert("/k/1", toRevision(target))
	r.expect("/k/1", map[string]keyState{"/k/1": {value: "good"}})

	other := newRevertRig(t, harness.Troupe)
	matches(t, other.run(t, "revert", "/k/", "--prefix", "-y", moment, "--url", dir).Stderr, "but this is cluster")
	other.expect("", nil)
	report = other.revert("/k/", "--prefix", toRevision(target), "--url", dir, "--chain", report.Chain)
	other.expect("", good)
	other.paste(report.Undo)
	other.expect("", nil)
}

// awaitOutput repeats a command until it succeeds and prints want.
func (c tool) awaitOutput(t *testing.T, want string, args ...string) {
	t.Helper()
	harness.Eventually(t, 3*waitTimeout, strings.Join(args, " "), func() error {
		if out := c.run(t, args...); out.Code != 0 || !strings.Contains(out.Stdout, want) {
			return fmt.Errorf("no %q in %+v", want, out)
		}
		return nil
	})
}

func TestRevert_ShowsProgressInAPipe(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	r := newRevertRig(t, harness.Troupe)
	r.fill(26_000, "")
	matches(t, r.run(t, "revert", "/k/", "--prefix", "-y", toRevision(1)).Stderr, `Reverting: 25\d+ of 26000 keys\n`)
	r.expect("", nil)
}
