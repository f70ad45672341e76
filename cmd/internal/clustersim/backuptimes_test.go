package clustersim

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/replay"
)

const (
	// calmPause separates the writes of a calm period. Every member applies one within half of it.
	calmPause = 600 * time.Millisecond
	// readerDelay puts every wrong clock into the reader's past.
	readerDelay = 7 * 24 * time.Hour

	// The results for times are counted apart from the first wrong clock of a run on.
	timeExact, timeUnsure    = "time restored exactly", "time unsure"
	rightClocks, wrongClocks = " with right clocks", " after a wrong clock"
)

// workCalmly writes without faults. Unless a clock has been wrong, a time between two writes must be restored exactly.
func (w *world) workCalmly() {
	var times []time.Duration
	for range 4 {
		w.require("a calm write", func() bool { return w.writeRegisters(w.leader(), "root", w.newPut()) })
		w.sleep(calmPause/2 + w.upTo(calmPause/2))
		times = append(times, w.now())
		w.sleep(w.upTo(calmPause/2) + time.Millisecond)
	}
	w.awaitHealthyBackup()
	v, t := w.backup.shared, times[w.random.IntN(len(times)-1)]
	if w.now() >= w.backups.firstWrongClock {
		w.record(func(a *audit) { a.checkTime(v, t, 0) })
		return
	}
	w.record(func(a *audit) {
		got, err := a.restoreTime(a.replayer(v, allKeys), v, t)
		if want := a.revisionAt(t); err != nil || got.Revision != want {
			a.fail(timeIsRight, "the calm time %v gives %v, want revision %d: %v", t, got, want, err)
		}
		a.count["calm time restored exactly"]++
	})
}

// sampleTime asks for a true time, more often a recent one. One reader in four comes days later.
func (w *world) sampleTime() {
	v, past := w.backup.shared, w.now()-w.backups.began
	if w.oneIn(2) {
		past = w.upTo(past)
	}
	var delay time.Duration
	if w.oneIn(4) {
		delay = readerDelay
	}
	t := w.now() - w.upTo(past)
	w.record(func(a *audit) { a.checkTime(v, t, delay) })
}

func (a *audit) checkTime(v *volume, t, delay time.Duration) {
	r, now := a.replayer(v, allKeys), a.began.Add(a.at+delay)
	r.Now = func() time.Time { return now }
	got, err := a.restoreTime(r, v, t)
	low, high := a.revisionAt(t-continuous.ClockTolerance), a.revisionAt(t+continuous.ClockTolerance)
	unsure, isUnsure := errors.AsType[*replay.UnsureError](err)
	clocks := rightClocks
	if a.at >= a.backups.firstWrongClock {
		clocks = wrongClocks
	}
	switch {
	case err == nil && got.Revision == a.revisionAt(t):
		a.count[timeExact+clocks]++
	case err == nil && low <= got.Revision && got.Revision <= high:
		a.count["time restored within the tolerance"+clocks]++
	case isUnsure && (unsure.Low.Revision <= high || unsure.OrEarlier) && (low <= unsure.High.Revision || unsure.OrLater):
		a.count[timeUnsure+clocks]++
	case isUncovered(err) && (!a.spanned(v, t) || a.allowsException(misleadingClock, clocks == wrongClocks)):
		a.count["time not covered"+clocks]++
	case (err == nil || isUnsure) && a.looksLikeDowntime(v, r, t):
		a.countException(misleadingClock)
	default:
		a.fail(timeIsRight, "%v (read %v later) gives %v, want revision %d: %v", t, delay, got, a.revisionAt(t), err)
	}
}

func isUncovered(err error) bool {
	return err != nil && strings.Contains(err.Error(), "the backup does not cover")
}

// spanned reports whether a span reaches well beyond both sides of a time.
func (a *audit) spanned(v *volume, t time.Duration) bool {
	return slices.ContainsFunc(a.ownChains(a.chainsOf(v)), func(c *continuous.Chain) bool {
		return slices.ContainsFunc(c.Spans, func(s continuous.Span) bool {
			return s.From.Time.Sub(a.began) < t-continuous.ClockTolerance && a.log[s.To.Index].time > t+continuous.ClockTolerance
		})
	})
}

// looksLikeDowntime reports whether the trusted runs of a history have wrong clocks, and yet are just what a cluster
// with right ones and some downtime would have written. A time that lies in a run with the right clock is never
// excused.
func (a *audit) looksLikeDowntime(v *volume, r replay.Replayer, t time.Duration) bool {
	return slices.ContainsFunc(continuous.Timelines(a.ownChains(a.chainsOf(v))), func(h continuous.Timeline) bool {
		runs, _ := r.Chronology(context.Background(), h, math.MaxInt) // a store in memory does not fail
		wrong, end := false, time.Time{}
		for _, run := range runs {
			stored := a.copyOf(v).stored[continuous.SegmentName(run.Chain.Name, run.Last)]
			at := run.To.Time.Sub(a.began)
			right := a.log[run.To.Index].time-time.Second <= at && at <= stored+time.Second
			switch {
			case right && run.Covers(a.began.Add(t)):
				return false
			case run.Doubt != "":
			case run.From.Time.Before(end.Add(-clockErrorMin / 2)):
				return false
			default:
				wrong, end = wrong || !right, run.To.Time
			}
		}
		return wrong && end.Before(r.Now().Add(time.Minute))
	})
}
