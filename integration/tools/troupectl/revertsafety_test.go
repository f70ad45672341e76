//go:build slow

package troupectl

import (
	"fmt"
	"maps"
	"regexp"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"troupe/integration/harness"
)

func (r revertRig) lock(name string) *concurrency.Mutex {
	session, err := concurrency.NewSession(r.client, concurrency.WithLease(r.grant()))
	must(r.t, err)
	mutex := concurrency.NewMutex(session, name)
	must(r.t, mutex.TryLock(harness.Context(r.t, waitTimeout)))
	return mutex
}

func TestRevert_LeavesRunningClientsAlone(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	r := newRevertRig(t, harness.Troupe)
	lease := r.grant()
	released := r.lock("/cron")
	r.put("/deleted", "here", clientv3.WithLease(lease))
	r.put("/status", "idle", clientv3.WithLease(lease))
	target := r.put("/setting", "good")
	must(t, released.Unlock(harness.Context(t, waitTimeout)))
	r.lock("/leader")
	r.deletePrefix("/deleted")
	for _, key := range []string{"/status", "/worker", "/setting"} {
		r.put(key, "new", clientv3.WithLease(lease))
	}
	before := r.state("", 0)
	check := func(inUse int, want map[string]keyState, flags ...string) {
		t.Helper()
		report := r.revert(append(flags, "/", "--prefix", toRevision(target))...)
		equal(t, report.InUse, inUse)
		r.expect("", want)
		equal(t, strings.Contains(report.Undo, "--include-locks"), inUse == 0)
		r.paste(report.Undo)
		r.expect("", before)
	}

	want := maps.Clone(before)
	want["/setting"] = keyState{value: "good"}
	want["/deleted"] = keyState{"here", lease}
	check(4, want)
	want["/status"] = keyState{"idle", lease}
	delete(want, "/worker")
	check(2, want, "--include-leased")
	check(0, r.state("", target), "--include-leased", "--include-locks")
}

func TestRevert_GivesNoNewLeaseToAPermanentKeyOrALock(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	r := newRevertRig(t, harness.Troupe)
	lease := r.grant()
	r.put(fmt.Sprintf("/lock/%x", lease), "", clientv3.WithLease(lease))
	target := r.put("/k", "leased", clientv3.WithLease(lease))
	r.revoke(lease)
	r.put("/k", "permanent")
	matches(t, r.ok(t, "revert", "/", "--prefix", "-y", toRevision(target), "--lease-ttl=1h"), "permanent by now: 1")
	r.expect("", map[string]keyState{"/k": {value: "permanent"}})

	forced := r.revert("/", "--prefix", toRevision(target), "--lease-ttl=1h", "--include-locks")
	equal(t, len(r.state("", 0)), 2)
	r.paste(forced.Undo)
	r.expect("", map[string]keyState{"/k": {value: "permanent"}})
}

func TestRevert_ReadsRevisionsAsDecimalAndHintsAtThePrefix(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	r := newRevertRig(t, harness.Troupe)
	for range 10 {
		r.put("/k/0", "")
	}
	out := r.run(t, "revert", "/k/", "--to-revision=0010", "--keep-after=011")
	matches(t, out.Stdout, "to revision 10 ")
	matches(t, out.Stderr, "add --prefix")
}

// elsewhere runs a printed command in another directory, and without ETCDCTL_ENDPOINTS.
func (r revertRig) elsewhere(command string) harness.Output {
	r.t.Helper()
	matches(r.t, command, "--endpoints="+r.server.URL)
	const define = `cd "$1"; troupectl() { "$0" "$@"; }; `
	return tool{path: "sh", env: r.env}.with("ETCDCTL_ENDPOINTS=").run(r.t, "-c", define+command, r.path, r.t.TempDir())
}

func TestSuggestions_ReachTheSameClusterAndKey(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	r := newRevertRig(t, harness.Troupe)
	endpoints := "--endpoints=" + r.server.URL
	for _, key := range []string{"/\xff\x1b[2J", "-a\nb\t'", "/\u202e $HOME"} {
		target := r.put(key, "good")
		r.put(key, "bad")
		undo := r.revert(toRevision(target), "--", key).Undo
		matches(t, undo, `^[ -~]+$`)
		equal(t, r.elsewhere(strings.Replace(undo, "revert", "revert -y", 1)).Code, 0)
		r.expect(key, map[string]keyState{key: {value: "bad"}})

		history := strings.Split(r.run(t, "revert", endpoints, "--", key).Stderr, "`")[1]
		matches(t, r.elsewhere(history).Stdout, fmt.Sprint(target, " +PUT"))
	}
	status := strings.Split(r.run(t, "get", "k", "--rev=99", endpoints).Stderr, `"`)[1]
	matches(t, r.elsewhere(status).Stdout, "leader")
}

var (
	stepCommand = regexp.MustCompile(`(?m)^ +(troupectl .+)$`)
	largerQuota = regexp.MustCompile(`with \S+=(\d+)`)
)

func TestRevert_ItsStepsForSpaceBringAllKeysBack(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "prefix quotas")
	const database, prefix = "--quota-backend-bytes=", "--quota-prefix-bytes=/k/="
	for name, c := range map[string]struct {
		flag string
		// With two versions of each key, the compaction makes enough space.
		versions, keys int
		ignore         bool
	}{
		"database": {database, 1, 50, false}, "database with history": {database, 2, 29, false},
		"prefix": {prefix, 1, 50, false}, "prefix with history": {prefix, 2, 29, false},
		"database fills up": {database, 1, 60, true}, "prefix fills up": {prefix, 1, 60, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRevertRig(t, harness.Troupe, c.flag+"8000000")
			var target int64
			for i := range c.versions * c.keys {
				target = r.put(fmt.Sprint("/k/", i%c.keys), strings.Repeat("v", 100_000))
			}
			want := r.state("", 0)
			deleted := r.deletePrefix("/k/")
			r.ok(t, "snapshot", "save", t.TempDir()+"/db") // forces a checkpoint, so the reported size has all writes
			r.ok(t, "defrag")
			out := r.run(t, "revert", "/k/", "--prefix", "-y", toRevision(target), "--max-txn-ops=1",
				fmt.Sprint("--ignore-quota=", c.ignore))
			equal(t, out.Code, 1)
			equal(t, r.write() > deleted, c.ignore)
			equal(t, strings.Contains(out.Stderr, "keyspace"), false)
			r.followSteps(out.Stderr, c.flag, c.versions == 1)
			r.expect("", want)
		})
	}
}

func (r revertRig) followSteps(message, quotaFlag string, restart bool) {
	r.t.Helper()
	for _, step := range strings.Split(message, "  Step ")[1:] {
		if command := stepCommand.FindStringSubmatch(step); command != nil {
			if out := r.elsewhere(strings.Replace(command[1], " revert ", " revert -y ", 1)); out.Code != 0 {
				r.t.Fatalf("%s: %+v", step, out)
			}
		} else if restart {
			quota := "32000000"
			if named := largerQuota.FindStringSubmatch(step); named != nil {
				quota = named[1]
			}
			r.server.Terminate(r.t)
			r.server.SetArgs(quotaFlag + quota)
			r.server.Start(r.t)
		}
	}
}

func TestRevert_SaysThatABackupIsOfAnotherCluster(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "continuous backup")
	dir := t.TempDir()
	url := "--url=" + dir
	r := newRevertRig(t, harness.Troupe, "--backup-url="+dir, "--backup-flush-interval=50ms")
	r.awaitOutput(t, "is valid", "backup", "verify", url)
	target := toRevision(r.put("/db", "staging"))
	r.awaitOutput(t, "/db", "backup", "log", "/db", url)
	r.server.Terminate(t)

	other := newRevertRig(t, harness.Troupe)
	refusal := other.run(t, "revert", "/db", "-y", "--to-time=1h", url).Stderr
	matches(t, refusal, `--chain \S+ --to-revision (?s:.*)but this is cluster`)
	chain := "--chain=" + regexp.MustCompile(`--chain (\S+)`).FindStringSubmatch(refusal)[1]
	matches(t, other.run(t, "revert", "/db", "--dry-run", target, url, chain).Stderr, "Warning: .*but this is cluster")

	r.server.Dir = t.TempDir() // the same flags give the same cluster ID
	r.server.SetArgs()
	r.server.Start(t)
	r.ok(t, "put", "/db", "production")
	matches(t, r.run(t, "revert", "/db", "--dry-run", target, url, chain).Stderr, "Warning: .*with the same ID")
	r.ok(t, "put", "/other", "later")
	r.ok(t, "compact", "current")
	r.fails(t, "with the same ID", "revert", "/db", "-y", target, url)
}
