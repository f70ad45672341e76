package mvcc

import (
	"runtime"
	"testing"
	"weak"

	"troupe/proto"
)

// A key that was put a million times and is never put again must not hold its past.
func TestKeyEntry_ACompactedOneHoldsNothingOfTheOneBefore(t *testing.T) {
	for _, compacted := range []proto.Revision{20, 15} { // one version is left, or six
		before := &keyEntry{key: []byte("key")}
		for rev := proto.Revision(1); rev <= 20; rev++ {
			if rev == 5 {
				before = before.withTombstone(proto.Version{Main: rev})
				continue
			}
			before = before.withPut(proto.Version{Main: rev}, 7)
		}
		want, _ := before.get(20)

		after := before.compacted(compacted)
		if got, ok := after.get(20); !ok || got != want || len(after.live.versions) != int(21-compacted) || after.lease != 7 {
			t.Errorf("compacted at %d: %+v, want %+v", compacted, got, want)
		}
		old := weak.Make(before)
		runtime.GC()
		if old.Value() != nil {
			t.Errorf("compacted at %d: the entry before is still held", compacted)
		}
		runtime.KeepAlive(after)
	}
}
