package caretaker

import (
	"slices"
	"time"

	"troupe/proto"
)

// instant is a reading of the monotonic clock and of the wall clock, each as the time since the caretaker's start.
type instant struct{ monotonic, wall time.Duration }

func instantOf(now, began time.Time) instant {
	return instant{monotonic: now.Sub(began), wall: now.Round(0).Sub(began.Round(0))}
}

// mayHaveSleptSince reports whether the machine may have been suspended between earlier and i. The sign of a suspension
// is that the wall clock has advanced further than the monotonic clock, which stands still while the machine is
// suspended. All revisions whose times were recorded earlier then seem younger than they are. A wall clock that was set
// forward gives the same result.
func (i instant) mayHaveSleptSince(earlier instant) bool {
	return (i.wall-earlier.wall)-(i.monotonic-earlier.monotonic) > clockStepMax
}

// timeNote records two facts about a revision, as times of the monotonic clock. The revision already existed at the
// time reached. No later revision existed yet at the time current.
type timeNote struct {
	revision         proto.Revision
	reached, current time.Duration
}

// timeline is the series of notes (timeNote, a revision with bounds on its time) from which clients estimate when a
// revision was written. Each note is true independently of the others, so dropping a note only makes the estimates less
// precise. The elements of the slices are never overwritten, so other goroutines may read a copy of a timeline while
// the original grows.
type timeline struct {
	// old, recent and last together are all notes of revisions and their times, oldest first. old is thinned out, and
	// recent is not. While the cluster is idle, only last is updated. The revision of last is 0 if there is no note yet.
	old, recent []timeNote
	last        timeNote
	// checked is when the wall clock was last compared with the monotonic clock.
	checked instant
}

// checkClocks drops all notes if the machine may have been suspended since the last check, because the notes' ages
// would then be wrong.
func (t *timeline) checkClocks(now instant) {
	if now.mayHaveSleptSince(t.checked) {
		*t = timeline{}
	}
	t.checked = now
}

// add records the revision that a linearizable read has returned. began and ended are the start and the end of that
// read.
func (t *timeline) add(revision proto.Revision, began, ended instant) {
	t.checkClocks(ended)
	if ended.mayHaveSleptSince(began) {
		return
	}
	if revision < t.last.revision { // notes inherited from a peer during the read already have later revisions
		t.replace(slices.DeleteFunc(t.notes(), func(note timeNote) bool { return note.revision > revision }))
	}
	t.push(timeNote{revision: revision, reached: ended.monotonic, current: began.monotonic})
}

// inherit adds a peer's notes for the revisions up to this member's oldest note. The peer has measured the notes' ages
// at some time between asked and answered.
func (t *timeline) inherit(ages []*proto.RevisionNote, asked, answered instant) {
	t.checkClocks(answered)
	if answered.mayHaveSleptSince(asked) {
		return
	}
	own := t.notes()
	var earlier []timeNote
	for _, age := range ages {
		if revision := proto.Revision(age.Revision); len(own) == 0 || revision <= own[0].revision {
			earlier = append(earlier, timeNote{
				revision: revision,
				reached:  answered.monotonic - time.Duration(age.MinAgeMs)*time.Millisecond,
				current:  asked.monotonic - time.Duration(age.NextMaxAgeMs)*time.Millisecond,
			})
		}
	}
	t.replace(append(earlier, own...))
}

// notes returns a copy of all notes.
func (t *timeline) notes() []timeNote {
	if t.last.revision == 0 {
		return nil
	}
	return slices.Concat(t.old, t.recent, []timeNote{t.last})
}

// replace replaces all of the timeline's notes (revisions with their times). It thins out the older of the given notes,
// as it does with notes that this member takes itself, so the timeline stays bounded however often members restart and
// fetch each other's notes.
func (t *timeline) replace(notes []timeNote) {
	*t = timeline{checked: t.checked}
	for _, note := range notes {
		t.push(note)
	}
}

// push appends a note. If the last note is for the same revision, push merges the two notes, and keeps the tighter of
// each bound.
func (t *timeline) push(note timeNote) {
	if note.revision == t.last.revision {
		t.last.reached = min(t.last.reached, note.reached)
		t.last.current = max(t.last.current, note.current)
		return
	}
	if t.last.revision != 0 {
		t.recent = append(t.recent, t.last)
	}
	t.last = note
	if len(t.recent) > recentTimesMax {
		t.keepAsOld(t.recent[0])
		t.recent = t.recent[1:]
	}
}

func (t *timeline) keepAsOld(note timeNote) {
	if len(t.old) > 0 && note.current-t.old[len(t.old)-1].current < oldTimesInterval {
		return
	}
	t.old = append(t.old, note)
	if len(t.old) > oldTimesMax {
		t.old = t.old[1:]
	}
}

// ages returns the recorded times of revisions in the form in which clients get them, as ages in milliseconds. It
// rounds each minimum age down and each maximum age up, so that both bounds stay true.
func (t *timeline) ages(now instant) []*proto.RevisionNote {
	if t.last.revision == 0 || now.mayHaveSleptSince(t.checked) {
		return nil
	}
	notes := t.notes()
	ages := make([]*proto.RevisionNote, len(notes))
	for i, note := range notes {
		ages[i] = &proto.RevisionNote{
			Revision:     int64(note.revision),
			MinAgeMs:     (now.monotonic - note.reached).Milliseconds(),
			NextMaxAgeMs: (now.monotonic - note.current + time.Millisecond - 1).Milliseconds(),
		}
	}
	return ages
}
