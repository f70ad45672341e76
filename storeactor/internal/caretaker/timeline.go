package caretaker

import (
	"slices"
	"time"

	"troupe/proto"
)

// instant is a reading of both clocks, as the time since the caretaker's start.
type instant struct{ monotonic, wall time.Duration }

func instantOf(now, began time.Time) instant {
	return instant{monotonic: now.Sub(began), wall: now.Round(0).Sub(began.Round(0))}
}

// mayHaveSleptSince reports whether the wall clock has run ahead of the monotonic one. The latter stands still while a
// machine is suspended, which makes all earlier notes look too young. A clock that was set forward looks the same.
func (i instant) mayHaveSleptSince(earlier instant) bool {
	return (i.wall-earlier.wall)-(i.monotonic-earlier.monotonic) > clockStepMax
}

// timeNote says that a revision existed at the monotonic time reached, and that no later one existed at current.
type timeNote struct {
	revision         proto.Revision
	reached, current time.Duration
}

// timeline has the notes from which clients tell the time of a change. A note is true by itself, so dropping one only
// makes times less exact. The slices are never overwritten, so a copy may be read while the original grows.
type timeline struct {
	// old, recent and last follow each other. An idle cluster only updates last, whose revision is 0 at first.
	old, recent []timeNote
	last        timeNote
	// checked is when the clocks were last compared.
	checked instant
}

// checkClocks forgets the notes if their ages can no longer be trusted.
func (t *timeline) checkClocks(now instant) {
	if now.mayHaveSleptSince(t.checked) {
		*t = timeline{}
	}
	t.checked = now
}

// add notes the revision that a linearizable read has found.
func (t *timeline) add(revision proto.Revision, began, ended instant) {
	t.checkClocks(ended)
	if ended.mayHaveSleptSince(began) {
		return
	}
	if revision < t.last.revision { // a peer's notes have overtaken this read
		t.replace(slices.DeleteFunc(t.notes(), func(note timeNote) bool { return note.revision > revision }))
	}
	t.push(timeNote{revision: revision, reached: ended.monotonic, current: began.monotonic})
}

// inherit extends the notes backwards by those of a peer, which has taken its ages between asked and answered.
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

// replace thins the notes as if they had been taken here, so no number of restarts makes the timeline longer.
func (t *timeline) replace(notes []timeNote) {
	*t = timeline{checked: t.checked}
	for _, note := range notes {
		t.push(note)
	}
}

// push appends a note. Of two for one revision, it keeps the tighter bounds.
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

// ages returns the notes for a client. Each age is rounded in the direction in which it stays true.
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
