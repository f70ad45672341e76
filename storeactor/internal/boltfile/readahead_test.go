package boltfile

import (
	"math/rand/v2"
	"testing"
)

func TestReadAhead_StaysAheadOfASequenceWithFewCalls(t *testing.T) {
	const start, length, size = 1 << 30, 64 << 20, 1000
	var r readAhead
	calls, end := 0, int64(0)
	for offset := int64(start); offset < start+length; offset += size {
		if from, to := r.next(offset, size); from < to {
			if calls++; calls > 1 && from != end || to > offset+aheadBytesMax {
				t.Fatalf("at %d: asked for %d to %d, after up to %d", offset, from, to, end)
			}
			end = to
		}
		if offset > start+aheadAfterBytes && end < offset+size {
			t.Fatalf("the record at %d was not asked for", offset)
		}
	}
	if calls > 3*length/aheadBytesMax {
		t.Errorf("%d calls", calls)
	}
}

func TestReadAhead_LeavesScatteredPagesAlone(t *testing.T) {
	var r readAhead
	random := rand.New(rand.NewPCG(1, 2))
	for range 10_000 {
		page := random.Int64N(1<<20) << 12
		for i := range int64(4) {
			if from, to := r.next(page+i*1000, 1000); from < to {
				t.Fatalf("asked for %d to %d", from, to)
			}
		}
	}
}
