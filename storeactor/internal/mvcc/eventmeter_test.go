package mvcc

import (
	"fmt"
	"testing"

	"troupe/storeactor/internal/schema"
	"troupe/storeactor/internal/storetest"
)

func TestEventsWithin_OnlyCountsARevisionThatDoesNotFit(t *testing.T) {
	for _, keys := range []int{eventKeysFirstTurn / 2, 3 * eventChangesMax} { // from the index, and from the log
		r := newRig(t)
		for i := range keys {
			r.put(fmt.Sprintf("k%05d", i), "v")
		}
		large := r.must(txnOf(storetest.OpOfDelete("k", "l"))).Revision
		last := r.put("k", "v")
		need := keys * (deletionEventBytes + recordCopies*len("k00000"))
		for _, stored := range []bool{false, true} {
			v, all := r.view(), schema.PrefixRange([]byte("k"))
			events, next, memory, err := v.EventsWithin(all, large-2, last, 1000, need/2)
			if len(events) != 2 || next != large || memory != 0 || err != nil {
				t.Errorf("before it: %d events up to %d in %d bytes: %v", len(events), next, memory, err)
			}
			events, next, memory, err = v.EventsWithin(all, large, last, 1000, need/2)
			if len(events) != 0 || next != large || memory != need || err != nil {
				t.Errorf("without its memory: %d events up to %d in %d bytes: %v", len(events), next, memory, err)
			}
			events, next, memory, err = v.EventsWithin(all, large, last, 1000, need)
			if len(events) != keys || next != last || memory != need || err != nil {
				t.Errorf("with its memory: %d events up to %d in %d bytes: %v", len(events), next, memory, err)
			}
			if v.State().Stored(large) != stored {
				t.Errorf("stored is not %t", stored)
			}
			r.checkpoint()
		}
	}
}
