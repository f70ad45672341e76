package caretaker

import (
	"bytes"
	"io/fs"
	"slices"
	"testing"
	"time"

	"troupe/proto"
	"troupe/storeactor/internal/storetest"
)

// memoryFile is a RetentionFile.
type memoryFile struct {
	content  []byte
	readOnly bool
}

func (f *memoryFile) Read() ([]byte, error) { return f.content, nil }

func (f *memoryFile) Write(content []byte) error {
	if f.readOnly {
		return fs.ErrPermission
	}
	f.content = slices.Concat(content, f.content[min(len(content), len(f.content)):])
	return nil
}

// checksum differs for a revision that is written anew after a restore.
func (w *careWorld) checksum(revision proto.Revision) (uint32, bool) {
	i := slices.IndexFunc(w.history, func(m careMoment) bool { return m.revision >= revision })
	if i < 0 || revision < w.state.Compacted {
		return 0, false
	}
	return uint32(w.history[i].at.UnixMilli()), true
}

func (w *careWorld) restart(meanwhile func()) {
	w.settle()
	storetest.NoError(w.t, w.caretaker.Stop(w.t.Context()))
	w.steps.Run(100)
	w.asked = 0
	w.sleep()
	meanwhile()
	w.began = w.clock.Now()
	w.start()
}

// tamper does what may happen to the files of a stopped member.
func (w *careWorld) tamper() {
	w.file.readOnly = w.random.IntN(5) == 0
	switch n := w.random.IntN(8); {
	case n == 0:
		w.file.content = nil
	case n == 1 && len(w.file.content) > 0:
		w.file.content[w.random.IntN(len(w.file.content))] = '9'
	case n < 4: // a restore, after which another program may have served
		reached := w.state.Revision
		w.history = w.history[:1+w.random.IntN(len(w.history))]
		w.state.Revision = w.history[len(w.history)-1].revision
		w.state.Compacted = -1
		w.write(w.random.Int64N(2) * int64(reached))
	}
}

func TestCaretaker_RetentionOutlastsRestarts(t *testing.T) {
	for _, period := range []time.Duration{20 * time.Second, 3 * time.Hour} {
		w := newCareWorld(t, 1)
		w.keep = Retention{Period: period}
		var afterFirstRun proto.Revision
		for run := range 10 {
			w.restart(func() {})
			for range 40 {
				w.write(1)
				w.clock.Advance(period / 100)
				w.steps.Run(100)
				w.settle()
			}
			if run == 0 {
				afterFirstRun = w.state.Revision
			}
		}
		if w.state.Compacted < afterFirstRun {
			w.failf("compacted is %d, at least %d is due", w.state.Compacted, afterFirstRun)
		}
	}
}

func TestMarks_StayFewAndNoticeDamage(t *testing.T) {
	var list marks
	const end = 5000 * time.Minute
	for now := time.Minute; now <= end; now += time.Minute {
		list = list.with(mark{proto.Revision(now / time.Minute), 0xabc, now}, 1000*time.Minute)
	}
	content := list.encode(end)
	decoded, err := decodeMarks(append(content, "the rest of a longer line\n"...))
	if err != nil || len(decoded) > marksPerPeriod+2 || decoded.reachedBy(-1000*time.Minute) != 3991 {
		t.Fatalf("decoded %v: %v", decoded, err)
	}
	for i := 1; i < len(content)-1; i++ {
		flipped := bytes.Clone(content)
		flipped[i] ^= 1
		for _, damaged := range [][]byte{flipped, content[:i]} {
			if list, _ := decodeMarks(damaged); len(list) > 0 {
				t.Fatalf("%q was accepted", damaged)
			}
		}
	}
}
