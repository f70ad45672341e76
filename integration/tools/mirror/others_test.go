//go:build slow

package mirror

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/harness"
)

func (s store) awaitValue(t *testing.T, key, value string) {
	t.Helper()
	harness.Eventually(t, waitTimeout, key, func() error { return differ(s.read(t, key), pairs{"": value}) })
}

func (s store) compact(t *testing.T) {
	_, err := s.client.Compact(t.Context(), s.put(t, pairs{"outside": ""}))
	must(t, err)
}

func TestMirror_UndoesNoWriteWhileItRuns(t *testing.T) {
	checkRunning(t, harness.Troupe, harness.Troupe)
}

func checkRunning(t *testing.T, from, to harness.Kind) {
	t.Parallel()
	source, destination := startStore(t, from), startStore(t, to)
	type write func(prefix string) []clientv3.Op
	put := func(key, value string, beside int) write {
		return func(prefix string) []clientv3.Op {
			ops := []clientv3.Op{clientv3.OpPut(prefix+key, value)}
			for i := range beside {
				ops = append(ops, clientv3.OpPut(fmt.Sprint(prefix, i), value))
			}
			return ops
		}
	}
	del := func(prefix string) []clientv3.Op { return []clientv3.Op{clientv3.OpDelete(prefix + "k")} }
	for i, c := range []struct {
		name, flag       string
		atCopy, atSource write
		// beats is how often the mirror writes another key in between, beside writes outside the prefix.
		beats int
	}{
		{"both put", "", put("k", "new", 0), put("k", "late", 0), 0},
		{"both put, far apart", "", put("k", "new", 0), put("k", "late", 0), 20},
		{"both create", "", put("n", "new", 0), put("n", "late", 0), 1},
		{"the source deletes", "", put("k", "new", 0), del, 1},
		{"the copy deletes", "", del, put("k", "late", 0), 1},
		{"a full transaction", "", put("k", "new", 0), put("k", "late", 127), 0},
		{"a replay", "--rev=1", put("k", "new", 0), put("k", "late", 0), 1},
		{"a new key", "--prune", put("n", "new", 0), put("beat", "late", 0), 0},
	} {
		t.Log(c.name)
		prefix := fmt.Sprint(i, "/")
		mirror := func(flag string) process {
			return startMirror(t, source.URL, destination.URL, strings.Fields(c.flag+" --prefix="+prefix+" "+flag)...)
		}
		beat := func() {
			for range c.beats {
				value := fmt.Sprint(destination.put(t, pairs{"outside": ""}))
				source.put(t, pairs{prefix + "beat": value})
				destination.awaitValue(t, prefix+"beat", value)
			}
		}
		source.put(t, pairs{prefix + "k": "old"})
		p := mirror("")
		destination.awaitValue(t, prefix+"k", "old")
		beat()
		ops := c.atCopy(prefix)
		destination.do(t, ops...)
		key := string(ops[0].KeyBytes())
		want := destination.read(t, key)
		beat()
		source.do(t, c.atSource(prefix)...)
		p.exits(t, 5, `somebody else has \w+ the key`)
		destination.compact(t)
		mirror("--once").exits(t, 5, "somebody else has")
		must(t, differ(destination.read(t, key), want))
		mirror("--overwrite").exits(t, 0, "")
		mirror("--once").exits(t, 0, "")
		must(t, differ(destination.read(t, prefix), source.read(t, prefix)))
	}
}

func TestMirror_PrunesNoKeyThatItsCheckpointHasPassed(t *testing.T) {
	source, destination := twoStores(t)
	source.put(t, pairs{"a/beat": "0"})
	p := startMirror(t, source.URL, destination.URL, "--prefix=a/")
	p.says(t, "compared")
	destination.put(t, pairs{"a/order": "new"})
	for _, value := range []string{"1", "2"} {
		source.put(t, pairs{"a/beat": value})
		destination.awaitValue(t, "a/beat", value)
	}
	p.kill()
	source.compact(t)
	destination.compact(t)
	startMirror(t, source.URL, destination.URL, "--prefix=a/", "--once").exits(t, 0, "1 only in the destination")
	startMirror(t, source.URL, destination.URL, "--prefix=a/", "--prune").exits(t, 5, `written the key "a/order"`)
	destination.awaitValue(t, "a/order", "new")
}

func TestMirror_GoesOnBesideWritesThatItDoesNotUndo(t *testing.T) {
	checkNeighbours(t, harness.Troupe, harness.Troupe)
}

func checkNeighbours(t *testing.T, from, to harness.Kind) {
	t.Parallel()
	source, destination := startStore(t, from), startStore(t, to)
	source.put(t, pairs{"own/gone": "", "own/beat": ""})
	destination.put(t, pairs{"shared/earlier": "from before the first start"})
	pruning := []string{"--prefix=own/", "--prune"}
	mirrors := []process{
		startMirror(t, source.URL, destination.URL, pruning...),
		startMirror(t, source.URL, destination.URL, "--prefix=a/", "--dest-prefix=shared/", "--name=a"),
		startMirror(t, source.URL, destination.URL, "--prefix=b/", "--dest-prefix=shared/", "--name=b"),
	}
	for _, p := range mirrors {
		p.says(t, "compared")
	}
	for i := range 40 {
		value := fmt.Sprint(i)
		destination.put(t, pairs{"outside": value, "shared/local": value, "shared/same" + value + ".": value})
		source.put(t, pairs{"own/beat": value, "own/gone": value, "a/a": value, "b/b": value, "a/earlier": value,
			"a/same" + value + ".": value})
		for _, key := range []string{"own/beat", "shared/a", "shared/b", "shared/earlier"} {
			destination.awaitValue(t, key, value)
		}
	}
	for _, p := range mirrors {
		if p.kill(); p.ProcessState.Exited() || strings.Contains(p.output(t), "somebody else") {
			t.Error("a mirror has stopped, or compared again")
		}
	}
	source.do(t, clientv3.OpDelete("own/gone"))
	source.compact(t)
	destination.compact(t)
	startMirror(t, source.URL, destination.URL, append(pruning, "--once")...).exits(t, 0, "1 deleted")
}

func TestMirror_TellsSwappedSidesFromAFailback(t *testing.T) { forEitherIDs(t, checkSwappedSides) }

func checkSwappedSides(t *testing.T, home, away store) {
	mirror := func(from, to store, flags ...string) process {
		return startMirror(t, from.URL, to.URL, append(flags, "--prefix=a/", "--prune", "--once")...)
	}
	home.put(t, pairs{"a/k": "old"})
	mirror(home, away).exits(t, 0, "1 created")
	home.put(t, pairs{"a/k": "new", "a/n": "new"})
	mirror(away, home).exits(t, 5, `(?s)may be swapped.*--overwrite`)
	mirror(away, home, "--dry-run").exits(t, 0, "a real run needs --overwrite")
	home.holds(t, pairs{"a/k": "new", "a/n": "new"})
	home.put(t, pairs{"b/k": "other"})
	mirror(away, home, "--dest-prefix=b/").exits(t, 0, "1 overwritten")

	for _, value := range []string{"first", "second"} {
		away.put(t, pairs{"a/k": value})
		mirror(away, home).exits(t, 5, "--overwrite")
		mirror(away, home, "--overwrite").exits(t, 0, "1 overwritten")
		mirror(away, home).exits(t, 0, "0 overwritten")
		mirror(home, away).exits(t, 5, "(?s)has since become a copy.*--overwrite")
		home.put(t, pairs{"a/k": "after the " + value})
		mirror(away, home).exits(t, 5, "somebody else has")
		mirror(home, away, "--overwrite").exits(t, 0, "1 overwritten")
		mirror(home, away).exits(t, 0, "0 overwritten")
	}
	away.wipe(t)
	mirror(home, away).exits(t, 0, "1 created")

	home.put(t, pairs{"c/k": "old"})
	startMirror(t, home.URL, away.URL, "--prefix=c/", "--name=n", "--once").exits(t, 0, "1 created")
	startMirror(t, away.URL, home.URL, "--prefix=c/", "--once").exits(t, 5, "may be swapped")
}

func TestMirror_GoesOnAfterAWriteThatChangedNoValue(t *testing.T) {
	source, destination := twoStores(t)
	source.put(t, pairs{"a/1": "old", "a/2": "old"})
	p := startMirror(t, source.URL, destination.URL, "--prefix=a/")
	p.says(t, "compared")
	destination.put(t, pairs{"a/1": "old", "a/2": "old"})
	source.put(t, pairs{"a/1": "new"})
	destination.awaitValue(t, "a/1", "new")
	must(t, p.Process.Signal(syscall.SIGTERM))
	p.exits(t, 0, "stopped")
	source.put(t, pairs{"a/2": "new"})
	startMirror(t, source.URL, destination.URL, "--prefix=a/", "--once").exits(t, 0, "1 overwritten")
}
