//go:build slow

package troupectl

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"troupe/integration/harness"
)

var (
	revertSeed   = flag.Uint64("revert.seed", 1, "the seed of the random writes")
	revertRounds = flag.Int("revert.rounds", 8, "the number of reverts in each property test")
)

func TestRevert_RandomWrites(t *testing.T) { checkRevertOfRandomWrites(t, harness.Troupe) }

// After a revert the selected keys equal those of the target, except for running clients' keys. No other has changed.
// The undo restores all.
func checkRevertOfRandomWrites(t *testing.T, kind harness.Kind) {
	t.Parallel()
	t.Log("-revert.seed", *revertSeed)
	r := newRevertRig(t, kind)
	random := rand.New(rand.NewPCG(*revertSeed, 0))
	pick := func(choices ...string) string { return choices[random.IntN(len(choices))] }
	leases := []clientv3.LeaseID{0, 0, r.grant(), r.grant()}
	folders := []string{"/a", "/a/", "/a0", "-it's $x "}
	written := 0
	for range *revertRounds {
		var revision int64
		for range 25 {
			key := pick(folders...) + pick("", "", "1", "2", "\x00", "\xff") + pick("", "", "\n")
			switch random.IntN(12) {
			case 0:
				revision = r.deletePrefix(key)
			case 1, 2:
				revision = r.write(clientv3.OpDelete(key))
			default:
				revision = r.put(key, pick("", "x", "y", "\x00\xff"), clientv3.WithLease(leases[random.IntN(len(leases))]))
			}
		}
		target := 1 + random.Int64N(revision)
		name := pick(append(folders, "")...)
		prefix := name == "" || random.IntN(4) > 0
		selected := func(key string, _ keyState) bool { return key == name || prefix && strings.HasPrefix(key, name) }
		before := r.state("", 0)
		want := maps.Clone(before)
		maps.DeleteFunc(want, selected)
		past := r.state("", target)
		for key, state := range past {
			if selected(key, state) {
				want[key] = state
			}
		}
		includeLeased := random.IntN(2) == 0
		for key, state := range before {
			if old, existed := past[key]; !includeLeased && state.lease != 0 && (!existed || old.lease != 0) {
				want[key] = state
			}
		}

		args := []string{toRevision(target), fmt.Sprint("--prefix=", prefix), "--max-txn-ops", pick("1", "3", "128"),
			fmt.Sprint("--include-leased=", includeLeased), "--"}
		report := r.revert(append(args, name)...)
		r.expect("", want)
		equal(t, r.revert(append(args, name)...).Written, 0)
		r.paste(report.Undo)
		r.expect("", before)
		written += report.Written
	}
	if written == 0 {
		t.Error("no revert had anything to do")
	}
}

func TestRevert_ConcurrentWriters(t *testing.T) {
	harness.Slow(t)
	checkRevertUnderWriters(t, harness.Troupe)
}

// A key that a client wrote after the plan's revision has that client's last value. Every other key is reverted.
// The same holds after the undo.
func checkRevertUnderWriters(t *testing.T, kind harness.Kind) {
	t.Parallel()
	t.Log("-revert.seed", *revertSeed)
	r := newRevertRig(t, kind)
	const writers, keysEach = 4, 300
	kept := 0
	for round := 0; round < *revertRounds || kept == 0; round++ {
		if round > *revertRounds+100 {
			t.Fatal("no write fell between a plan and its transactions")
		}
		r.deletePrefix("/k/")
		target := r.fill(writers*keysEach*2/3, "good")
		r.fill(writers*keysEach, "bad")
		r.deletePrefix("/k/3")

		var last [writers * keysEach]lastWrite
		var stop atomic.Bool
		var group errgroup.Group
		for w := range writers {
			random := rand.New(rand.NewPCG(*revertSeed, uint64(round*writers+w)))
			group.Go(func() error {
				for n := 0; !stop.Load(); n++ {
					i := random.IntN(keysEach)*writers + w
					value := fmt.Sprint("write ", n)
					op := clientv3.OpPut(fmt.Sprint("/k/", i), value)
					if i%5 == 0 { // these keys are only deleted, because no guard sees one that came and went
						value = ""
						op = clientv3.OpDelete(fmt.Sprint("/k/", i))
					}
					response, err := r.client.Txn(t.Context()).Then(op).Commit()
					if err != nil {
						return err
					}
					if op.IsPut() || response.Responses[0].GetResponseDeleteRange().Deleted > 0 {
						last[i] = lastWrite{response.Header.Revision, value}
					}
				}
				return nil
			})
		}
		report := r.revert("/k/", "--prefix", toRevision(target), fmt.Sprint("--max-txn-ops=", 128>>(round%8)))
		stop.Store(true)
		must(t, group.Wait())

		changed := r.expectWritesOver(target, last[:], report.FromRevision)
		r.paste(report.Undo)
		r.expectWritesOver(report.FromRevision, last[:], report.FromRevision)
		for _, k := range report.Keys {
			if k.Action == "keep" && !changed[string(k.Key)] {
				t.Errorf("%s is reported as kept, but nobody has changed it", k.Key)
			}
		}
		kept += report.Kept
	}
	t.Log("keys that the guards have kept:", kept)
}

type lastWrite struct {
	revision int64
	// value is empty for a deletion.
	value string
}

// expectWritesOver expects the keys of revision base, changed by the writes after since. It returns the changed keys.
func (r revertRig) expectWritesOver(base int64, writes []lastWrite, since int64) map[string]bool {
	r.t.Helper()
	want := r.state("/k/", base)
	changed := map[string]bool{}
	for i, w := range writes {
		key := fmt.Sprint("/k/", i)
		changed[key] = w.revision > since
		if changed[key] && w.value == "" {
			delete(want, key)
		} else if changed[key] {
			want[key] = keyState{value: w.value}
		}
	}
	r.expect("/k/", want)
	return changed
}
