package replay_test

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore/storetest"
	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/internal/backup/replay/backuptest"
	"troupe/proto"
)

// timed is a history that knows the true time of each revision.
type timed struct {
	*backuptest.History
	backup  continuous.Backup
	wrongBy time.Duration
	truth   []continuous.RestorePoint
}

// inBothFormats runs a test on segments that name their runs, and on those of version 0.2.
func inBothFormats(t *testing.T, test func(*testing.T, *timed)) {
	for _, named := range []bool{true, false} {
		t.Run(fmt.Sprint("named=", named), func(t *testing.T) {
			t.Parallel()
			store := &storetest.Memory{}
			h := &timed{History: backuptest.New(t, store, 1), backup: continuous.Backup{Store: store}}
			if named {
				h.Run = &continuous.RunHeader{First: 1, Since: h.RestorePoint()}
			}
			h.Base()
			test(t, h)
		})
	}
}

func (h *timed) work(n int) {
	for range n {
		m := h.Apply(backuptest.Put("k", "v", 0))
		m.Time = m.Time.Add(-h.wrongBy)
		h.truth = append(h.truth, m)
		if m.Revision%2 == 0 {
			h.Segment()
		}
	}
}

func (h *timed) restartWithClock(wrongBy time.Duration) {
	h.Restart(wrongBy - h.wrongBy)
	h.wrongBy = wrongBy
}

// unsure restores the true time of each revision. It returns those that were refused, and fails on a wrong result.
func (h *timed) unsure(t *testing.T) (refused []proto.Revision) {
	h.Segment()
	for _, m := range h.truth {
		r, err := restore(t, h.backup, replay.Target{Time: m.Time})
		if doubt, ok := errors.AsType[*replay.UnsureError](err); ok {
			if refused = append(refused, m.Revision); m.Revision < doubt.Low.Revision || m.Revision > doubt.High.Revision {
				t.Errorf("%v is not within: %v", m, err)
			}
		} else if err != nil || r.RestorePoint.Revision != m.Revision {
			t.Errorf("%v: got %v, %v", m, r.RestorePoint, err)
		}
	}
	return refused
}

func (h *timed) changes(t *testing.T, from, to replay.Target) (all, doubtful []proto.Revision) {
	chains, err := h.backup.Chains(t.Context())
	must(t, err)
	must(t, replay.Replayer{Backup: h.backup}.Changes(t.Context(), chains, from, to, filepath.Join(t.TempDir(), "db"),
		func(c replay.Change) error {
			if all = append(all, c.Revision); c.TimeDoubtful {
				doubtful = append(doubtful, c.Revision)
			}
			return nil
		}))
	return all, doubtful
}

func wantRevisions(t *testing.T, got []proto.Revision, want ...proto.Revision) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got the revisions %v, want %v", got, want)
	}
}

func TestTimes_OneStartWithAWrongClock(t *testing.T) {
	for _, wrongBy := range []time.Duration{-48 * time.Hour, time.Hour} {
		t.Run(wrongBy.String(), func(t *testing.T) {
			inBothFormats(t, func(t *testing.T, h *timed) {
				h.work(4) // revisions 2 to 5
				h.restartWithClock(wrongBy)
				h.work(2)
				h.Base()
				h.restartWithClock(0)
				h.work(4)
				wantRevisions(t, h.unsure(t), 6, 7)
				_, doubtful := h.changes(t, replay.Target{}, replay.Target{})
				wantRevisions(t, doubtful, 6, 7)
				all, _ := h.changes(t, replay.Target{Time: h.truth[2].Time}, replay.Target{Time: h.truth[4].Time})
				wantRevisions(t, all, 4, 5, 6, 7)
			})
		})
	}
}

func TestTimes_AJumpThatNothingUndoes(t *testing.T) {
	inBothFormats(t, func(t *testing.T, h *timed) {
		h.work(2)
		h.restartWithClock(-time.Hour)
		h.work(2)
		wantRevisions(t, h.unsure(t), 2, 3, 4, 5)
		_, err := restore(t, h.backup, replay.Target{Time: h.truth[0].Time})
		wantError(t, err, "any revision from 1 to 5, or an earlier or later one", "unknown which side",
			"--chain c1-0001 --to-revision 2")
	})
}

func TestTimes_TheWrongClockAtBothEndsIsNotTrusted(t *testing.T) {
	inBothFormats(t, func(t *testing.T, h *timed) {
		h.wrongBy = time.Hour
		h.restartWithClock(0)
		h.work(6)
		h.restartWithClock(time.Hour)
		h.work(1)
		wantRevisions(t, h.unsure(t), 2, 3, 4, 5, 6, 7, 8)
	})
}

func TestTimes_ASmallJumpHiddenInALargeOne(t *testing.T) {
	inBothFormats(t, func(t *testing.T, h *timed) {
		h.work(6)
		h.restartWithClock(48 * time.Hour)
		h.work(1)
		h.restartWithClock(-time.Hour)
		h.work(2)
		wantRevisions(t, h.unsure(t), 2, 3, 4, 5, 6, 7, 8, 9, 10)
	})
}

func TestTimes_AClockInTheReadersFuture(t *testing.T) {
	inBothFormats(t, func(t *testing.T, h *timed) {
		h.work(6)
		h.restartWithClock(200 * 365 * 24 * time.Hour)
		h.work(2)
		wantRevisions(t, h.unsure(t), 8, 9)
	})
}

func TestTimes_AStepThatTheWriterMeasured(t *testing.T) {
	store := &storetest.Memory{}
	h := &timed{History: backuptest.New(t, store, 1), backup: continuous.Backup{Store: store}}
	h.Run = &continuous.RunHeader{First: 1, Since: h.RestorePoint()}
	h.Base()
	h.work(2)
	h.restartWithClock(time.Minute)
	h.Run.StepMillis = time.Minute.Milliseconds()
	h.work(2)
	wantRevisions(t, h.unsure(t), 2, 3, 4, 5)
}

func TestTimes_Downtime(t *testing.T) {
	inBothFormats(t, func(t *testing.T, h *timed) {
		h.work(2)
		quiet := h.Now.Add(time.Minute)
		h.Restart(time.Hour)
		h.work(2)
		crashed := h.Now.Add(time.Minute)
		h.Restart(time.Hour, backuptest.Put("k", "acknowledged before the crash", 0))
		h.work(2)
		wantRevisions(t, h.unsure(t))
		r, err := restore(t, h.backup, replay.Target{Time: quiet})
		if must(t, err); r.RestorePoint.Revision != 3 || r.Open {
			t.Errorf("while nothing changed: %+v", r.Result)
		}
		_, err = restore(t, h.backup, replay.Target{Time: crashed})
		wantError(t, err, "any revision from 5 to 6", "no member was timing")
	})
}

func TestTimes_ABacklogThatNoMemberWasTiming(t *testing.T) {
	store := &storetest.Memory{}
	h := &timed{History: backuptest.New(t, store, 1), backup: continuous.Backup{Store: store}}
	h.Run = &continuous.RunHeader{First: 1, Since: h.RestorePoint()}
	h.Base()
	h.work(2)
	h.Run = &continuous.RunHeader{First: h.Segment().Segment.Number + 1}
	h.work(2)
	wantRevisions(t, h.unsure(t), 4, 5)
}

func TestTimes_AShortChainBesideTheWritersPutsNoTimeInDoubt(t *testing.T) {
	inBothFormats(t, func(t *testing.T, h *timed) {
		h.work(8)
		misdirected := backuptest.New(t, h.backup.Store, 2)
		misdirected.Origin = &continuous.Origin{Kind: continuous.Running, SameTimeline: []string{"series1"}}
		puts(misdirected, 2)
		misdirected.Run = &continuous.RunHeader{First: 1, Since: misdirected.RestorePoint()}
		puts(misdirected, 1)
		misdirected.Segment()
		wantRevisions(t, h.unsure(t))
	})
}

// The writer's chain has lost its early base. Another reaches back that far, but has dated those entries much later.
func TestTimes_AChainWithALateBacklogDoesNotDecideATime(t *testing.T) {
	store := &storetest.Memory{}
	h := &timed{History: backuptest.New(t, store, 1), backup: continuous.Backup{Store: store}}
	h.Run = &continuous.RunHeader{First: 1, Since: h.RestorePoint()}
	h.work(8)
	h.Base()
	late := backuptest.New(t, store, 2)
	late.Origin = &continuous.Origin{Kind: continuous.Running, SameTimeline: []string{"series1"}}
	late.Base()
	late.Now = h.Now.Add(time.Minute)
	puts(late, 8)
	late.Run = &continuous.RunHeader{First: 1, Since: late.RestorePoint()}
	late.Segment()
	if refused := h.unsure(t); len(refused) == 0 {
		t.Error("no time is in doubt")
	}
}

// The chain with the base was restarted within one segment of the other, and has dated revisions 5 to 7 late.
func TestTimes_AShortRestartLeavesOnlyItsOwnEntriesInDoubt(t *testing.T) {
	store := &storetest.Memory{}
	h := &timed{History: backuptest.New(t, store, 1), backup: continuous.Backup{Store: store}}
	h.Run = &continuous.RunHeader{First: 1, Since: h.RestorePoint()}
	put := backuptest.Put("k", "v", 0)
	for i := range 9 {
		if i == 6 {
			h.Now = h.Now.Add(3 * time.Second)
			h.Apply(nil) // the other's run begins with this entry
		}
		h.truth = append(h.truth, h.Apply(put))
	}
	h.Segment()
	h.Base()
	restarted := backuptest.New(t, store, 2)
	restarted.Origin = &continuous.Origin{Kind: continuous.Running, SameTimeline: []string{"series1"}}
	restarted.Run = &continuous.RunHeader{First: 1, Since: restarted.RestorePoint()}
	restarted.Base()
	puts(restarted, 3)
	restarted.Restart(3*time.Second, put, put, put)
	puts(restarted, 3)
	restarted.Segment()
	wantRevisions(t, h.unsure(t), 5, 6, 7)
}

// A segment that was meant for another store lands in a chain of the same name and series, from a wrong clock.
func TestTimes_AMisdirectedSegmentEndsTheSpanAndDatesNothing(t *testing.T) {
	for _, beyond := range []uint64{1, 2} {
		inBothFormats(t, func(t *testing.T, h *timed) {
			h.work(6)
			head := h.Segment()
			misdirected, s := *head, *head.Segment
			s.Number, s.After, s.Last, s.End.Index = s.Number+beyond, s.Last, s.Last+1, s.Last+1
			if s.End.Time = s.End.Time.Add(time.Hour); s.Run != nil {
				s.Run = &continuous.RunHeader{First: 1, Since: s.Run.Since}
				s.Run.Since.Time = s.Run.Since.Time.Add(time.Hour)
			}
			misdirected.Name = continuous.SegmentName(h.Chain, s.Number)
			misdirected.Previous, misdirected.Segment = "of another store", &s
			object, err := continuous.NewBuilder(nil).Seal(misdirected)
			must(t, err)
			must(t, h.backup.Store.Create(t.Context(), misdirected.Name, object.Data))

			chain, err := h.backup.Chain(t.Context(), h.Chain)
			must(t, err)
			if _, span, err := (continuous.Timeline{chain}).Latest(); err == nil || span.To != head.Segment.End {
				t.Fatalf("the span ends with %v, want %v and a fault: %v", span.To, head.Segment.End, err)
			}
			for _, m := range h.truth {
				if r, err := restore(t, h.backup, replay.Target{Time: m.Time}); err != nil || r.RestorePoint.Index != m.Index {
					t.Errorf("%v: got %v, %v", m, r.RestorePoint, err)
				}
			}
		})
	}
}

// The writer was behind at its start, so another member's clock dates a later entry before the writer's run.
func TestTimes_AShortChainThatBeginsJustBeforeTheWritersRun(t *testing.T) {
	inBothFormats(t, func(t *testing.T, h *timed) {
		h.work(8)
		misdirected := backuptest.New(t, h.backup.Store, 2)
		misdirected.Origin = &continuous.Origin{Kind: continuous.Running, SameTimeline: []string{"series1"}}
		misdirected.Now = misdirected.Now.Add(-3 * time.Second)
		puts(misdirected, 2)
		misdirected.Run = &continuous.RunHeader{First: 1, Since: misdirected.RestorePoint()}
		misdirected.Segment()
		wantRevisions(t, h.unsure(t))
	})
}

func TestTimes_OverlappingChainsWhoseClocksDisagree(t *testing.T) {
	for _, wrongBy := range []time.Duration{-time.Hour, time.Hour} {
		inBothFormats(t, func(t *testing.T, h *timed) {
			h.work(8)
			other := backuptest.New(t, h.backup.Store, 2)
			other.Origin = &continuous.Origin{Kind: continuous.Running, SameTimeline: []string{"series1"}}
			other.Now = other.Now.Add(wrongBy)
			puts(other, 2)
			other.Run = &continuous.RunHeader{First: 1, Since: other.RestorePoint()}
			other.Base()
			puts(other, 2)
			at := other.Segment().Segment.End.Time.Add(-time.Second)
			r, err := restore(t, h.backup, replay.Target{Time: at})
			if doubt, ok := errors.AsType[*replay.UnsureError](err); !ok || !doubt.OrEarlier || !doubt.OrLater {
				t.Errorf("a time of the clock that is wrong by %v gives %v, %v", wrongBy, r.RestorePoint, err)
			}
		})
	}
}
