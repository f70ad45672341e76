//go:build slow

package mirror

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/harness"
)

const twinPeerURL = "http://127.0.0.1:2380"

// startTwin starts a cluster that has the same ID as every other twin. No member dials its advertised peer URL.
func startTwin(t *testing.T) store {
	return startStore(t, harness.Troupe,
		"--initial-advertise-peer-urls="+twinPeerURL, "--initial-cluster=default="+twinPeerURL)
}

// forEitherIDs runs a test on two clusters with different IDs, and on two with equal ones.
func forEitherIDs(t *testing.T, test func(t *testing.T, home, away store)) {
	t.Parallel()
	t.Run("different IDs", func(t *testing.T) {
		home, away := twoStores(t)
		test(t, home, away)
	})
	t.Run("equal IDs", func(t *testing.T) {
		t.Parallel()
		home, away := startTwin(t), startTwin(t)
		if home.get(t, "").Header.ClusterId != away.get(t, "").Header.ClusterId {
			t.Fatal("the IDs differ")
		}
		test(t, home, away)
	})
}

// The applications move back and forth. The mirror of the old direction has died or runs on, and a supervisor starts it
// again. Only the mirror of the last --overwrite may run.
func TestMirror_KeepsOneDirectionAfterFaults(t *testing.T) {
	harness.Slow(t)
	t.Logf("replay with -mirror.seed=%d", *seed)
	forEitherIDs(t, func(t *testing.T, source, destination store) {
		random := rand.New(rand.NewPCG(*seed, 0))
		chance := func() bool { return random.IntN(2) == 0 }
		prune := fmt.Sprint("--prune=", chance())
		mirror := func(from, to store, flags ...string) process {
			return startMirror(t, from.URL, to.URL, append(flags, "--prefix=a/", prune)...)
		}
		write := func() {
			for range 10 {
				source.put(t, pairs{fmt.Sprint("a/", random.IntN(20)): fmt.Sprint(random.Uint32())})
				source.do(t, clientv3.OpDelete(fmt.Sprint("a/", random.IntN(20))))
			}
			source.put(t, pairs{"a/last": fmt.Sprint(random.Uint32())})
		}
		awaitEqual := func() {
			harness.Eventually(t, waitTimeout, "equal sides", func() error {
				return differ(destination.read(t, "a/"), source.read(t, "a/"))
			})
		}
		write()
		running := mirror(source, destination)
		awaitEqual()
		running.says(t, "compared")
		mirror(destination, source).exits(t, 5, "may be swapped")
		for round := range 6 {
			old, killed := running, round%2 == 0
			source, destination = destination, source
			if killed {
				old.kill()
				source.put(t, pairs{"a/last": fmt.Sprint("after failover ", round)})
			}
			mirror(source, destination, "--overwrite").exits(t, 0, "compared")
			running = mirror(source, destination)
			running.says(t, "compared")
			if !killed {
				old.exits(t, 5, "has since become a copy")
			}
			for range 2 {
				write()
				awaitEqual()
				mirror(destination, source, fmt.Sprint("--once=", chance())).exits(t, 5, "has since become a copy")
				if running.kill(); running.ProcessState.Exited() {
					t.Fatal("the mirror of the new direction has ended")
				}
				write()
				for _, s := range []store{source, destination} {
					if chance() {
						s.compact(t)
					}
				}
				running = mirror(source, destination)
				running.says(t, "compared")
				awaitEqual()
			}
		}
	})
}

// In a chain of equal IDs, the checkpoint in the middle seems to be that of a mirror from the end.
func TestMirror_FeedsAChainWithEqualIDs(t *testing.T) {
	t.Parallel()
	first, middle, end := startTwin(t), startTwin(t), startTwin(t)
	mirror := func(from, to store, flags ...string) process {
		return startMirror(t, from.URL, to.URL, append(flags, "--prefix=a/", "--prune")...)
	}
	first.put(t, pairs{"a/k": "first"})
	mirror(first, middle, "--once").exits(t, 0, "1 created")
	running := mirror(middle, end)
	for _, value := range []string{"1", "2"} {
		middle.put(t, pairs{"a/k": "failover " + value})
		end.awaitValue(t, "a/k", "failover "+value)
		mirror(middle, first, "--overwrite").exits(t, 0, "1 overwritten")
		first.put(t, pairs{"a/k": value})
		mirror(first, middle, "--overwrite").exits(t, 0, "1 overwritten")
		end.awaitValue(t, "a/k", value)
	}
	running.kill()
	mirror(middle, end, "--once").exits(t, 0, "0 overwritten")
}

// A mirror whose user may not read the opposite checkpoint meets its own source's put again.
func TestMirror_DoesNotRepeatAPutThatTheCopyHas(t *testing.T) {
	source, destination := twoStores(t)
	startMirror(t, source.URL, destination.URL, "--prefix=a/").says(t, "compared")
	lease, err := destination.client.Grant(t.Context(), 600)
	must(t, err)
	revision := destination.do(t, clientv3.OpPut("a/leader", "m1", clientv3.WithLease(lease.ID)))
	source.put(t, pairs{"a/leader": "m1", "a/later": "1"})
	destination.awaitValue(t, "a/later", "1")
	if pair := destination.get(t, "a/leader").Kvs[0]; pair.ModRevision != revision {
		t.Errorf("the key was written again: %v", pair)
	}
	source.put(t, pairs{"a/leader": "m2"})
	destination.awaitValue(t, "a/leader", "m2")
}

func TestMirror_DeletesItsOwnKeysAfterACompaction(t *testing.T) {
	source, destination := twoStores(t)
	flags := []string{"--prefix=a/", "--once"}
	destination.put(t, pairs{"a/earlier": "theirs"})
	destination.put(t, pairs{"a/seeded": "1"})
	source.put(t, pairs{"a/seeded": "1", "a/first": "1", "a/changed": "1"})
	p := startMirror(t, source.URL, destination.URL, flags[0])
	p.says(t, "compared")
	want := pairs{"earlier": "theirs", "changed": "theirs"}
	for i := range 40 { // more gaps than a checkpoint holds
		key := fmt.Sprint(i, ".")
		destination.put(t, pairs{"a/theirs" + key: "1"})
		want["theirs"+key] = "1"
		source.put(t, pairs{"a/own" + key: "1"})
		destination.awaitValue(t, "a/own"+key, "1")
	}
	p.kill()
	destination.put(t, pairs{"a/changed": "theirs"})
	source.do(t, clientv3.OpDelete("a/", clientv3.WithPrefix()))
	source.put(t, pairs{"a/later": "1"}) // an empty source may have lost its data
	want["later"] = "1"
	source.compact(t)
	startMirror(t, source.URL, destination.URL, flags...).exits(t, 0, `(?s)may have deleted.*42 deleted, 42 only in`)
	must(t, differ(destination.read(t, "a/"), want))

	source.put(t, pairs{"a/token": "1"})
	startMirror(t, source.URL, destination.URL, flags...).exits(t, 0, "1 created")
	source.do(t, clientv3.OpDelete("a/token"))
	source.compact(t)
	destination.compact(t)
	startMirror(t, source.URL, destination.URL, flags...).exits(t, 0, "1 deleted, 42 only in")
	must(t, differ(destination.read(t, "a/"), want))
}

// What a restored source lacks, it has not deleted.
func TestMirror_KeepsTheKeysOfAnEarlierSource(t *testing.T) {
	source, destination := twoStores(t)
	source.put(t, pairs{"a/lost": "1"})
	startMirror(t, source.URL, destination.URL, "--prefix=a/", "--once").exits(t, 0, "1 created")
	source.wipe(t)
	source.put(t, pairs{"a/new": "1"})
	startMirror(t, source.URL, destination.URL, "--prefix=a/", "--overwrite").exits(t, 0, "1 only in")
	source.compact(t)
	source.compact(t)
	startMirror(t, source.URL, destination.URL, "--prefix=a/", "--once").exits(t, 0, "0 deleted, 1 only in")
}

// A checkpoint without a direction does not say whether --overwrite has since accepted another source.
func TestMirror_KeepsTheKeysThatCameWithACheckpointWithoutADirection(t *testing.T) {
	const key = "__troupe_mirror:a/"
	source, destination := twoStores(t)
	source.put(t, pairs{"a/new": "1"})
	startMirror(t, source.URL, destination.URL, "--prefix=a/", "--once").exits(t, 0, "1 created")
	stored := destination.get(t, key).Kvs[0]
	var fields map[string]json.RawMessage
	must(t, json.Unmarshal(stored.Value, &fields))
	delete(fields, "direction")
	delete(fields, "proof")
	fields["previous"] = fmt.Append(nil, stored.ModRevision)
	checkpoint, err := json.Marshal(fields)
	must(t, err)
	destination.put(t, pairs{"a/lost": "1", key: string(checkpoint)})
	source.compact(t)
	source.compact(t)
	startMirror(t, source.URL, destination.URL, "--prefix=a/", "--once").exits(t, 0, "0 deleted, 1 only in")
}

func TestMirror_SplitsNoRevisionThatFitsALowLimit(t *testing.T) {
	t.Parallel()
	source, destination := startStore(t, harness.Troupe), startStore(t, harness.Troupe, "--max-txn-ops=4")
	startMirror(t, source.URL, destination.URL).says(t, "compared")
	for _, value := range []string{"1", "2"} {
		all := pairs{"k1": value, "k2": value, "k3": value, "k4": value}
		source.put(t, all)
		destination.await(t, all)
		kvs := destination.get(t, "k").Kvs
		for _, pair := range kvs {
			if pair.ModRevision != kvs[0].ModRevision {
				t.Fatalf("the revision was split: %v", kvs)
			}
		}
	}
	more := pairs{"k1": "", "k2": "", "k3": "", "k4": "", "k5": ""}
	source.put(t, more)
	destination.await(t, more)
}
