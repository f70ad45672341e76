//go:build slow

package mirror

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/harness"
	"troupe/integration/testpki"
)

func TestMirror_WritesOnlyWhatDiffers(t *testing.T) {
	source, destination := twoStores(t)
	source.put(t, pairs{"a/new\xff": "", "a/same": "1", "a/stale": "2", "a0": "outside"})
	before := pairs{"b": "outside", "b/extra": "1", "b/same": "1", "b/stale": "1", "b0": "outside"}
	destination.put(t, before)
	mirror := func(flags ...string) process {
		return startMirror(t, source.URL, destination.URL, append(flags, "--prefix=a/", "--dest-prefix=b/")...)
	}
	mirror("--dry-run", "--prune").exits(t, 0, `^delete +b/extra\ncreate +b/new\\xff\noverwrite +b/stale\ndry run: 3 keys`)
	destination.holds(t, before)
	mirror("--once").exits(t, 0, `"b/extra"\n.* 1 created, 1 overwritten, 0 deleted, 1 only in the destination`)
	mirror("--once", "--prune", "-wjson").exits(t, 0, `"created":0,"overwritten":0,"deleted":1,`)
	destination.holds(t, pairs{"b": "outside", "b/new\xff": "", "b/same": "1", "b/stale": "2", "b0": "outside"})

	p := mirror()
	p.says(t, "compared")
	source.do(t, clientv3.OpDelete("a", clientv3.WithPrefix()))
	destination.await(t, pairs{"b": "outside", "b0": "outside"})
	must(t, p.Process.Signal(syscall.SIGTERM))
	p.exits(t, 0, "stopped: at revision")
}

func TestMirror_RefusesWhatCouldDestroyData(t *testing.T) {
	source, destination := twoStores(t)
	source.put(t, pairs{"a/": "root", "a/1": "1"})
	destination.put(t, pairs{"b/1": "1", "c": "1"})
	for flags, want := range map[string]string{
		"--prune":                              "add --prune-whole-keyspace",
		"--prune --prefix=a/ --no-dest-prefix": "add --prune-whole-keyspace",
		"--prune --prefix=a/ --rev=2":          "need a comparison",
		"--dest-prefix=b/ --no-dest-prefix":    "not both",
	} {
		startMirror(t, source.URL, destination.URL, strings.Fields(flags)...).exits(t, 128, want)
	}
	startMirror(t, source.URL, destination.URL, "--prefix=b/", "--prune").exits(t, 1, "add --prune-to-empty")
	destination.holds(t, pairs{"b/1": "1", "c": "1"})
	startMirror(t, source.URL, destination.URL, "--once", "--prefix=b/", "--prune", "--prune-to-empty").
		exits(t, 0, "1 deleted")
	startMirror(t, source.URL, destination.URL, "--once", "--prefix=a/", "--no-dest-prefix", "--prune",
		"--prune-whole-keyspace").exits(t, 0, `"a/" is left out`)
	destination.holds(t, pairs{"1": "1"})

	// A copy that has a checkpoint is no less the last one.
	source.do(t, clientv3.OpDelete("a/", clientv3.WithPrefix()))
	startMirror(t, source.URL, destination.URL, "--once", "--prefix=a/", "--no-dest-prefix", "--prune",
		"--prune-whole-keyspace").exits(t, 1, "add --prune-to-empty")
	destination.holds(t, pairs{"1": "1"})
	source.put(t, pairs{"a/": "root", "a/1": "1"})

	startMirror(t, source.URL, source.Endpoint(), "--prefix=a/", "--dest-prefix=a/b/").exits(t, 1, "overlap")
	startMirror(t, source.URL, newLink(t, source.Endpoint()).address, "--once").exits(t, 1, "are one cluster")
	startMirror(t, source.URL, source.URL, "--once", "--prefix=a/", "--dest-prefix=b/").exits(t, 0, "^compared")
	source.holds(t, pairs{"a/": "root", "a/1": "1", "b/": "root", "b/1": "1"})
}

func TestMirror_DoesNotPruneItsSourceThroughAnotherEndpoint(t *testing.T) {
	t.Parallel()
	s := startStore(t, harness.Troupe)
	want := pairs{"a/other": "1", "a/v2/key": "1"}
	s.put(t, want)
	startMirror(t, s.URL, newLink(t, s.Endpoint()).address, "--prefix=a/v2/", "--dest-prefix=a/", "--prune").
		exits(t, 1, "are one cluster")
	s.holds(t, want)
}

func TestMirror_ReplaysWholeRevisions(t *testing.T) { checkReplay(t, harness.Troupe, harness.Troupe) }

func checkReplay(t *testing.T, from, to harness.Kind) {
	t.Parallel()
	source := startStore(t, from)
	destination := startStore(t, to, "--max-txn-ops=7")
	fromNext := fmt.Sprint("--rev=", source.put(t, pairs{"k/earlier": ""})+1)
	const revisions = 20
	for i := range revisions {
		group := fmt.Sprint("k/", i, "/")
		source.put(t, pairs{group + "a": "", group + "b": "", group + "c": ""})
	}
	last := source.put(t, pairs{"outside": ""})
	startMirror(t, source.URL, destination.URL, "--prefix=k/", fromNext, "--once").exits(t, 0, " 60 changes written")
	for i := range revisions {
		kvs := destination.get(t, fmt.Sprint("k/", i, "/")).Kvs
		if len(kvs) != 3 || kvs[0].ModRevision != kvs[1].ModRevision || kvs[0].ModRevision != kvs[2].ModRevision {
			t.Errorf("a revision was split: %v", kvs)
		}
	}
	startMirror(t, source.URL, destination.URL, "--rev=999", "--once").exits(t, 0, "Warning: .*before --rev 999")
	p := startMirror(t, source.URL, destination.URL, "--prefix=k/", fmt.Sprint("--rev=", last))
	source.do(t, clientv3.OpDelete("k/", clientv3.WithPrefix())) // this one does not fit
	destination.await(t, pairs{})
	p.kill()
	_, err := source.client.Compact(t.Context(), last)
	must(t, err)
	startMirror(t, source.URL, destination.URL, fromNext).exits(t, 1, "compacted\n.*leave out --rev")
}

func TestMirror_CopiesLargeValues(t *testing.T) { checkLargeValues(t, harness.Troupe, harness.Troupe) }

func checkLargeValues(t *testing.T, from, to harness.Kind) {
	harness.Slow(t)
	t.Parallel()
	source := startStore(t, from)
	destination := startStore(t, to, "--max-request-bytes=500000")
	for i := range 100 {
		source.put(t, pairs{fmt.Sprint("a", i): "small"})
	}
	for i := range 25 { // more than a page may hold
		source.put(t, pairs{fmt.Sprint("b", i): strings.Repeat("x", 400_000)})
	}
	startMirror(t, source.URL, destination.URL, "--once").exits(t, 0, "125 created")
	destination.holds(t, source.read(t, ""))
	for i := range 25 { // more than a check keeps
		source.put(t, pairs{fmt.Sprint("b", i): strings.Repeat("y", 400_000)})
	}
	source.put(t, pairs{"b0": strings.Repeat("z", 499_900)}) // it leaves no space for the checkpoint
	startMirror(t, source.URL, destination.URL, "--once").exits(t, 0, "25 overwritten")
	destination.holds(t, source.read(t, ""))
	source.put(t, pairs{"c": strings.Repeat("x", 600_000)})
	startMirror(t, source.URL, destination.URL, "--once").exits(t, 1, `key "c": destination: .*\n.*--max-request-bytes`)
}

func TestMirror_CopiesKeysWithoutTheirLeases(t *testing.T) {
	source, destination := twoStores(t)
	leased := func(s store) (revoke func()) {
		lease, err := s.client.Grant(t.Context(), 600)
		must(t, err)
		s.do(t, clientv3.OpPut("a", "1", clientv3.WithLease(lease.ID)))
		return func() {
			_, err := s.client.Revoke(t.Context(), lease.ID)
			must(t, err)
		}
	}
	revokeOriginal := leased(source)
	revokeCopied := leased(destination)
	startMirror(t, source.URL, destination.URL).says(t, "1 overwritten")
	revokeCopied()
	destination.holds(t, pairs{"a": "1"})
	revokeOriginal()
	destination.await(t, pairs{})
}

func TestMirror_KeepsEachSidesCredentialsApart(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	secure := func(user string) store {
		s := harness.Start(t, harness.Options{CA: testpki.NewCA(user), Args: quickArgs})
		return store{s, s.Client(t)}
	}
	run := func(s store, lines ...string) {
		for _, line := range lines {
			args := append(strings.Fields(line+" --command-timeout=60s --endpoints="+s.URL), s.ClientCerts.ClientFlags()...)
			if out := harness.Run(t, harness.Command{Program: harness.TroupeCtlPath(t), Args: args}); out.Code != 0 {
				t.Fatal(out)
			}
		}
	}
	restrict := func(s store, user, permission string) {
		run(s, "user add root:root", "user add "+user+":secret", "role add r", "user grant-role "+user+" r",
			"role grant-permission r "+permission+" a/ --prefix", "auth enable")
	}
	source := secure("reader")
	destination := secure("writer")
	source.put(t, pairs{"a/1": "1"})
	restrict(source, "reader", "read")
	restrict(destination, "writer", "readwrite")
	flags := append(source.ClientCerts.ClientFlags(), "--user=reader:secret", "--prefix=a/")
	mirror := func(further ...string) process {
		flags = append(flags, further...)
		return startMirror(t, source.URL, destination.URL, flags...)
	}
	files := destination.ClientCerts
	mirror().exits(t, 1, `(?s)Error: destination: .*--dest-cacert`)
	mirror("--dest-cacert", files.CA, "--dest-cert", files.Cert, "--dest-key", files.Key, "--dest-user=writer:wrong").
		exits(t, 1, `destination: .*authentication failed.*\n.*--dest-user`)
	const grant = "readwrite " + checkpointPrefix + "a/"
	mirror("--dest-user=writer", "--dest-password=secret").exits(t, 1, "role grant-permission ROLE "+grant+"\n")
	run(destination, "role grant-permission r "+grant+" --user=root:root")
	mirror().says(t, `(?s)1 created.*following`)
	mirror("--dest-prefix=b/").exits(t, 1, "destination: .*permission denied")
}
