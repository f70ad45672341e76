package mvcc

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/storeactor/internal/schema"
	"troupe/storeactor/internal/storetest"
)

func (r *rig) digest(at proto.Revision) uint32 {
	r.tb.Helper()
	sum, err := Digest(r.view(), at, noRest)
	storetest.NoError(r.tb, err)
	return sum
}

func (r *rig) compactTo(revision proto.Revision) {
	r.must(&pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: int64(revision)}})
	r.compactAll()
}

// Members of different releases compare digests, so the number must never change.
func TestDigest_DependsOnlyOnWhatAReadReturns(t *testing.T) {
	const want uint32 = 0xf4bb92c6
	r := newRig(t)
	r.put("a", "1")
	r.put("b", "2")
	r.put("a", "3")
	r.delete("b")
	at := r.put("c", "4")
	for _, step := range []struct {
		name string
		run  func()
	}{
		{"nothing", func() {}},
		{"later writes", func() { r.put("a", "5"); r.delete("c"); r.put("b", "6") }},
		{"a checkpoint", r.checkpoint},
		{"a compaction", func() { r.compactTo(at) }},
		{"a restart", r.restart},
	} {
		step.run()
		if got := r.digest(at); got != want {
			t.Errorf("after %s: %#x, want %#x", step.name, got, want)
		}
	}
	if _, err := Digest(r.view(), at-1, noRest); !errors.Is(err, schema.ErrCompacted) {
		t.Errorf("a compacted revision: %v", err)
	}
}

func TestDigest_TellsTimelinesApartAtEqualRevisions(t *testing.T) {
	seen := map[uint32]string{}
	for name, write := range map[string]func(*rig){
		"the first":     func(r *rig) { r.put("a", "1"); r.put("b", "2") },
		"another value": func(r *rig) { r.put("a", "1"); r.put("b", "3") },
		"another key":   func(r *rig) { r.put("a", "1"); r.put("c", "2") },
		"another order": func(r *rig) { r.put("b", "2"); r.put("a", "1") },
		"a deletion":    func(r *rig) { r.put("a", "1"); r.delete("a") },
	} {
		r := newRig(t)
		for i := range 3 * digestValuesMax { // so that not all values are read
			r.put(fmt.Sprint("old", i), "v")
		}
		write(r)
		sum := r.digest(r.m.revision)
		if other, equal := seen[sum]; equal {
			t.Errorf("%s and %s have one digest", name, other)
		}
		seen[sum] = name
	}
}

func TestNewestRecord_OutlastsACompaction(t *testing.T) {
	r := newRig(t)
	kept := r.put("a", "1")
	changed := r.put("b", "2")
	before, err := Record(r.view(), proto.Version{Main: kept})
	storetest.NoError(t, err)
	r.compactTo(r.put("b", "3"))
	if got, err := NewestRecord(r.view(), changed, noRest); err != nil || got != before || got.Version.Main != kept {
		t.Errorf("%+v, %v, want %+v", got, err, before)
	}
	if got, err := NewestRecord(r.view(), kept-1, noRest); err != nil || got != (proto.RecordSum{}) {
		t.Errorf("before the first put: %+v, %v", got, err)
	}
}

func TestNewestVersions_AreTheHighestInAnyOrder(t *testing.T) {
	const count = 9 * digestValuesMax
	shuffled := rand.New(rand.NewPCG(1, 2)).Perm(count)
	for name, place := range map[string]func(i int) int{
		"rising":   func(i int) int { return i },
		"falling":  func(i int) int { return count - 1 - i },
		"shuffled": func(i int) int { return shuffled[i] },
		"only the samples are new": func(i int) int {
			const step = digestValuesMax / 16
			if i%step == 0 {
				return count - 1 - i/step
			}
			return i - i/step - 1
		},
	} {
		var newest newestVersions
		for i := range count {
			newest.add(proto.Version{Main: proto.Revision(1 + place(i))})
		}
		newest.sort()
		if got := newest.versions; len(got) != digestValuesMax || got[0].Main != count-digestValuesMax+1 {
			t.Errorf("%s: %d versions from %v", name, len(got), got[0])
		}
	}
}

func noRest() error { return nil }
