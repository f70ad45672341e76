package watchactor

import (
	"slices"
	"testing"
)

// responses reads all that the stream has, and counts the responses with events.
func (r *lagRig) responses() (count int) {
	for idle := 0; idle < 3; idle++ {
		r.step.Run(100_000)
		r.clock().Advance(pauseMax)
		f, found, err := r.stream.poll()
		if err != nil {
			r.t.Fatal(err)
		}
		if found {
			idle = -1
		}
		if f.events > 0 {
			count += max(len(f.Boundaries), 1)
		}
	}
	return count
}

func puts(count, bytes int) [][]op { return slices.Repeat([][]op{{{"k", make([]byte, bytes)}}}, count) }

func TestPacking_KeepsApartWhatEtcdWouldBuffer(t *testing.T) {
	const etcdHeaderBytes = 45 // the least that a response adds to its value
	for _, bytes := range []int{0, 10, 100, 500, 1000, 20_000} {
		r := newLagRig(t, onKey("k"))
		count := stalledEntriesMax + 2 + 64<<10/(bytes+etcdHeaderBytes)
		r.write("k", count, bytes)
		if got := r.responses(); got != count {
			t.Errorf("%d values of %d bytes came in %d responses", count, bytes, got)
		}
	}
}

func TestPacking_JoinsALargeBacklogUntilTheStreamHasCaughtUp(t *testing.T) {
	for name, fill := range map[string]func(*lagRig){
		"entries":   func(r *lagRig) { r.write("k", separateEntriesMax+1, 1000) },
		"revisions": func(r *lagRig) { r.client.Publish(r.model.batch(puts(separateRevisionsMax+1, 1000)...)) },
		"history": func(r *lagRig) {
			r.model.batch(puts(20*separateRevisionsMax, 10)...)
			r.client.Reset(r.model.revision)
		},
	} {
		r := newLagRig(t, onKey("k"))
		fill(r)
		if got := r.responses(); got == 0 || got > int(r.model.revision)/10 {
			t.Errorf("%s: %d revisions came in %d responses", name, r.model.revision, got)
		}
		r.write("k", 10, 1000)
		if got := r.responses(); got != 10 {
			t.Errorf("%s: the next 10 came in %d responses", name, got)
		}
	}
}

func TestPacking_KeepsApartWhatALiveWatchReadsFromHistory(t *testing.T) {
	r := newLagRig(t, onKey("k"))
	r.client.Reset(r.model.batch(puts(12, 10)...).Revision)
	if got := r.responses(); got != 12 || r.model.reads == 0 {
		t.Errorf("12 revisions came in %d responses, after %d reads", got, r.model.reads)
	}
}
